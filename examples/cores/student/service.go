package main

// The service above Raft: a map whose reads and writes all go through the log. It behaves like the course's tester.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

type service struct {
	state
	snapshotEvery int
	requests      int
	waiting       map[string]chan string // by command: clients that wait for its result
}

// state is what a snapshot holds.
type state struct {
	Index, Term int
	Values      map[string]string
}

type (
	snapshotter interface{ Snapshot(int, []byte) }
	installer   interface{ CondInstallSnapshot(int, int, []byte) bool } // the editions of 2021 and 2022
)

func (n *node) Request(f, key, value string) (outcome, result string) {
	term, leads := n.getState()
	if !leads || n.part == "A" && f == "read" {
		return "fail", "null"
	}
	if n.part == "A" { // there is no log yet: a "write" only asks for a leader, and nothing is ever read
		return "ok", "null"
	}
	// An ApplyMsg has no term, so the command carries it.
	n.requests++
	command := fmt.Sprintf("%d %d %s %s %s", term, n.requests, f, key, value)
	done := make(chan string, 1)
	n.waiting[command] = done
	leave := n.watch.Enter("Start")
	index, _, leads := n.raft.Start(command)
	if leave(); !leads {
		return "fail", "null"
	}
	n.watch.Started(command, index)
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
		if leave(); wanted {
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
	words, term := strings.SplitN(command, " ", 5), 0
	if len(words) == 5 {
		term, _ = strconv.Atoi(words[0])
	}
	n.watch.Applies(index, term, command)
	n.Index = index
	if term > 0 { // else the Raft made this command itself
		n.Term = term
		n.flush()
		n.out.Applied(uint64(index), uint64(term), []byte(command))
		result := "null"
		if f, key := words[2], words[3]; f == "read" {
			result = cmp.Or(n.Values[key], result)
		} else {
			n.Values[key] = words[4]
		}
		if done := n.waiting[command]; done != nil {
			delete(n.waiting, command)
			done <- result
		}
	}
	if rf, can := n.raft.(snapshotter); can && n.snapshotEvery > 0 && (index+1)%n.snapshotEvery == 0 {
		snapshot, _ := json.Marshal(n.state)
		defer n.watch.Enter("Snapshot")()
		rf.Snapshot(index, snapshot)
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
