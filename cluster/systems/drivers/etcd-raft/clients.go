package main

// What clients wait for: writes, reads, changes of the members, and a new leader.

import (
	"slices"
	"strconv"
	"strings"
)

const (
	retryTicks  = 20  // a read without an answer is sent again
	forgetTicks = 400 // its client has long given up
)

type clients struct {
	open     map[string]bool // requests that wait for an entry of the log
	reads    []*read
	changing []string // changes of the members, until the old ones have no more say
}

// read may be answered when this node has applied the index that the leader confirmed.
type read struct {
	id, key   string
	age       int // ticks
	confirmed bool
	index     uint64
}

func (n *node) startRead(id, key string) {
	n.reads = append(n.reads, &read{id: id, key: key})
	n.raw.ReadIndex(n.readContext(id))
}

func (n *node) finished(id, result string) {
	if n.open[id] {
		delete(n.open, id)
		n.out.Reply(id, "ok", result)
	}
}

// readContext names a read and the node that asks for it.
func (n *node) readContext(id string) []byte {
	return []byte(strconv.FormatUint(n.name, 10) + " " + id)
}

// confirm takes the library's answer to a read.
func (n *node) confirm(context string, index uint64) {
	asker, id, _ := strings.Cut(context, " ")
	if asker != strconv.FormatUint(n.name, 10) {
		n.out.Violation("own-reads", "It got the answer to a read that n"+asker+" had asked for.", "")
	}
	for _, read := range n.reads {
		if read.id == id {
			read.confirmed, read.index = true, index
		}
	}
}

// retry sends reads again with each tick, as a request or its answer may be lost.
func (n *node) retry() {
	for _, read := range n.reads {
		if read.age++; n.settings["retry_reads"] == true && !read.confirmed && read.age%retryTicks == 0 {
			n.raw.ReadIndex(n.readContext(read.id))
		}
	}
}

// answer replies to reads whose index is applied.
func (n *node) answer() {
	n.reads = slices.DeleteFunc(n.reads, func(read *read) bool {
		ready := read.confirmed && read.index <= n.applied
		if ready {
			n.finishRead(read.id, n.state.read(read.key))
		}
		return ready || read.age > forgetTicks
	})
}
