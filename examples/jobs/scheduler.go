package main

import (
	"encoding/json"
	"io"
	"slices"
	"sync"
	"time"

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
	// Timeout is how many seconds a claim lasts; 0 means for ever.
	Timeout float64 `json:"timeout"`
	// Now is the leader's time. It goes into the log, so that every node computes the same deadlines.
	Now time.Time `json:"now"`
}

// Queue holds the ids of its jobs. A job waits until a worker claims it, and is gone when the worker finishes it.
// If the claim expires first, the job waits again.
type Queue struct {
	Waiting []string `json:"waiting"`
	Claimed []string `json:"claimed"`

	Timeouts []Timeout `json:"timeouts"`
	Expired  []string  `json:"expired"`
}

// Timeout says when the claim of a job expires.
type Timeout struct {
	Job      string    `json:"job"`
	Deadline time.Time `json:"deadline"`
}

func (q *Queue) submit(job string, urgent bool) string {
	switch {
	case len(q.Waiting) >= capacity:
		return "full"
	case urgent:
		q.Waiting = slices.Insert(q.Waiting, 0, job)
	default:
		q.Waiting = append(q.Waiting, job)
	}
	return job
}

func (q *Queue) claim(now time.Time, timeout time.Duration) *string {
	if len(q.Waiting) == 0 {
		return nil
	}
	job := q.Waiting[0]
	q.Waiting, q.Claimed = q.Waiting[1:], append(q.Claimed, job)
	if timeout > 0 {
		q.Timeouts = append(q.Timeouts, Timeout{job, now.Add(timeout)})
	}
	return &job
}

func (q *Queue) finish(job string) bool {
	index := slices.Index(q.Claimed, job)
	if index < 0 {
		return false
	}
	q.Claimed = slices.Delete(q.Claimed, index, index+1)
	q.Timeouts = slices.DeleteFunc(q.Timeouts, func(timeout Timeout) bool { return timeout.Job == job })
	return true
}

// due returns the jobs whose claims have expired.
func (q *Queue) due(now time.Time) (jobs []string) {
	for _, timeout := range q.Timeouts {
		if !now.Before(timeout.Deadline) {
			jobs = append(jobs, timeout.Job)
		}
	}
	return jobs
}

func (q *Queue) expire(now time.Time) {
	for _, job := range q.due(now) {
		q.finish(job)
		q.Waiting, q.Expired = append(q.Waiting, job), append(q.Expired, job)
	}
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
		return queue.claim(command.Now, time.Duration(command.Timeout*float64(time.Second)))
	case "expire":
		for _, each := range s.queues {
			each.expire(command.Now)
		}
		return nil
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

// Watch returns the expiries of a queue as [number, event] pairs, beginning with the number `from`.
func (s *Scheduler) Watch(name string, from int) [][]any {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	events := [][]any{}
	for index, job := range s.queue(name).Expired {
		if index+1 >= from {
			events = append(events, []any{index + 1, map[string]string{"expired": job}})
		}
	}
	return events
}

// IsDue reports whether any claim has expired.
func (s *Scheduler) IsDue(now time.Time) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, queue := range s.queues {
		if len(queue.due(now)) > 0 {
			return true
		}
	}
	return false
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
