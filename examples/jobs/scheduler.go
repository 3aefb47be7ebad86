package main

import (
	"encoding/json"
	"io"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// capacity is how many jobs can wait in one queue.
const capacity = 10

// Command is one entry of the Raft log.
type Command struct {
	Name   string `json:"name"`
	Queue  string `json:"queue"`
	Job    string `json:"job"`
	Urgent bool   `json:"urgent"`
}

// Queue holds the ids of its jobs. A job waits until a worker claims it, and is gone when the worker finishes it.
type Queue struct {
	Waiting []string `json:"waiting"`
	Claimed []string `json:"claimed"`
}

func (q *Queue) submit(job string, urgent bool) string {
	switch {
	case len(q.Waiting) == capacity:
		return "full"
	case urgent:
		q.Waiting = slices.Insert(q.Waiting, 0, job)
	default:
		q.Waiting = append(q.Waiting, job)
	}
	return job
}

func (q *Queue) claim() *string {
	if len(q.Waiting) == 0 {
		return nil
	}
	job := q.Waiting[0]
	q.Waiting, q.Claimed = q.Waiting[1:], append(q.Claimed, job)
	return &job
}

func (q *Queue) finish(job string) bool {
	index := slices.Index(q.Claimed, job)
	if index < 0 {
		return false
	}
	q.Claimed = slices.Delete(q.Claimed, index, index+1)
	return true
}

// Scheduler is the replicated state machine: the queues, by name.
type Scheduler struct {
	mutex  sync.Mutex
	queues map[string]*Queue
}

// Apply runs a committed command, and returns the answer for the client.
func (s *Scheduler) Apply(entry *raft.Log) any {
	var command Command
	check(json.Unmarshal(entry.Data, &command))
	s.mutex.Lock()
	defer s.mutex.Unlock()
	queue := s.queue(command.Queue)
	switch command.Name {
	case "submit":
		s.queues[command.Queue] = queue
		return queue.submit(command.Job, command.Urgent)
	case "claim":
		return queue.claim()
	case "finish":
		return queue.finish(command.Job)
	case "stats":
		return map[string]int{"waiting": len(queue.Waiting), "claimed": len(queue.Claimed)}
	}
	panic("unknown command " + command.Name)
}

// Inspect returns this node's copy of a queue, which may lag behind the leader's.
func (s *Scheduler) Inspect(name string) map[string][]string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	queue := s.queue(name)
	return map[string][]string{
		"waiting": append([]string{}, queue.Waiting...),
		"claimed": append([]string{}, queue.Claimed...),
	}
}

func (s *Scheduler) queue(name string) *Queue {
	if queue, exists := s.queues[name]; exists {
		return queue
	}
	return &Queue{}
}

// Snapshot copies all queues.
func (s *Scheduler) Snapshot() (raft.FSMSnapshot, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	content, err := json.Marshal(s.queues)
	return snapshot(content), err
}

// Restore replaces all queues by those of a snapshot.
func (s *Scheduler) Restore(source io.ReadCloser) error {
	defer source.Close()
	queues := map[string]*Queue{}
	if err := json.NewDecoder(source).Decode(&queues); err != nil {
		return err
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.queues = queues
	return nil
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}
