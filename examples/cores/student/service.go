package main

// The service above Raft: a map whose reads and writes all go through the log. It behaves like the course's tester.

import (
	"cmp"
	"encoding/json"
	"reflect"
	"strings"

	"6.5840/rules"
)

type service struct {
	state
	snapshotEvery int // entries, on average; 0: never
	requests      int
	waiting       map[string]chan string // by command: clients that wait for its result
}

// state is what a snapshot holds. Index comes first: see rules.SnapshotBegin.
type state struct {
	Index, Term int
	Values      map[string]string
}

type (
	snapshotter interface{ Snapshot(int, []byte) }
	installer   interface{ CondInstallSnapshot(int, int, []byte) bool } // the editions of 2021 and 2022
)

func (n *node) Request(f, key, value string) (outcome, result string) {
	if !n.running {
		return "fail", "null"
	}
	term, leads := n.getState()
	if !leads || n.part == "A" && f == "read" {
		return "fail", "null"
	}
	if n.part == "A" { // there is no log yet: a "write" only asks for a leader, and nothing is ever read
		return "ok", "null"
	}
	// An ApplyMsg has no term, so the command carries it.
	n.requests++
	tag := rules.Tag(term, n.requests)
	command := strings.Join([]string{tag, f, key, value}, " ")
	done := make(chan string, 1)
	n.waiting[command] = done
	leave := n.watch.Enter("Start")
	results := n.start.Call([]reflect.Value{reflect.ValueOf(command)}) // index, term, leads
	if leave(); !results[2].Bool() {
		return "fail", "null"
	}
	n.watch.Started(tag, int(results[0].Int()))
	return "ok", <-done // perhaps never: the client gives up
}

// apply takes an ApplyMsg of any edition.
func (n *node) apply(message any) {
	field := reflect.ValueOf(message).FieldByName
	is := func(name string) bool { return field(name).IsValid() && field(name).Bool() }
	conditional, asks := n.raft.(installer)
	switch {
	case is("SnapshotValid"):
		index, snapshot := int(field("SnapshotIndex").Int()), field("Snapshot").Bytes()
		leave := n.watch.Enter("CondInstallSnapshot")
		wanted := !asks || conditional.CondInstallSnapshot(int(field("SnapshotTerm").Int()), index, snapshot)
		if leave(); asks {
			n.watch.Compacted("CondInstallSnapshot", index)
		}
		if wanted {
			n.restore(index, snapshot)
		}
	case is("CommandValid"):
		// The editions that ask let commands arrive late, behind a snapshot that has them.
		if index := int(field("CommandIndex").Int()); index > n.Index || !asks || n.snapshotEvery == 0 {
			command, _ := field("Command").Interface().(string)
			n.carryOut(index, command)
		}
	}
}

func (n *node) carryOut(index int, command string) {
	tag, term := rules.ReadTag(command)
	n.watch.Applies(index, term, tag)
	n.Index = index
	if term > 0 { // else the Raft made this command itself
		n.Term = term
		n.flush()
		n.out.Applied(uint64(index), uint64(term), []byte(command))
		words, result := strings.SplitN(command, " ", 4), "null"
		if f, key := words[1], words[2]; f == "read" {
			result = cmp.Or(n.Values[key], result)
		} else {
			n.Values[key] = words[3]
		}
		if done := n.waiting[command]; done != nil {
			delete(n.waiting, command)
			done <- result
		}
	}
	// Each server draws its own indexes. Otherwise no snapshot would end between a follower's own and its last applied entry.
	if rf, can := n.raft.(snapshotter); can && n.snapshotEvery > 0 && n.random.Intn(n.snapshotEvery) == 0 {
		snapshot, _ := json.Marshal(n.state)
		n.watch.Offers(snapshot)
		leave := n.watch.Enter("Snapshot")
		rf.Snapshot(index, snapshot)
		leave()
		n.watch.Compacted("Snapshot", index)
	}
}

func (n *node) restore(index int, snapshot []byte) {
	n.state = read(snapshot)
	n.watch.Restores(index, n.Index)
	n.out.Restored(uint64(n.Index), uint64(n.Term))
}

// read returns the state in a snapshot; that of index 0 if the snapshot is damaged.
func read(snapshot []byte) state {
	held := state{Values: map[string]string{}}
	json.Unmarshal(snapshot, &held)
	return held
}
