// Package raft is a stand-in for your Raft, with mistakes that a setting switches on.
//
// It is NOT a solution of the lab and must not be handed in: it lacks a part of the course's interface, and makes no
// attempt to meet the course's limits on time and messages.
package raft

import (
	"bytes"
	"math/rand"
	"sync"
	"time"

	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/planted"
	"6.5840/raftapi"
	"6.5840/tester1"
)

type entry struct {
	Term    int
	Command any
}

// durable is what survives a crash. Log[0] stands for the snapshot, which ends at index Base.
type durable struct {
	Term, Vote, Base int
	Log              []entry
}

type Raft struct {
	mu        sync.Mutex
	peers     []*labrpc.ClientEnd
	me        int
	persister *tester.Persister
	committed *sync.Cond

	durable
	snapshot    []byte
	role        string
	deadline    time.Time
	votes       map[int]bool
	commit      int
	next, match []int
}

func Make(peers []*labrpc.ClientEnd, me int, persister *tester.Persister, applyCh chan raftapi.ApplyMsg) *Raft {
	rf := &Raft{peers: peers, me: me, persister: persister, role: "follower", snapshot: persister.ReadSnapshot()}
	rf.committed = sync.NewCond(&rf.mu)
	if labgob.NewDecoder(bytes.NewReader(persister.ReadRaftState())).Decode(&rf.durable) != nil {
		rf.durable = durable{Vote: -1, Log: make([]entry, 1)}
	}
	rf.commit = rf.Base
	rf.resetTimer()
	go rf.ticker()
	go rf.applier(applyCh, rf.Base)
	return rf
}

func (rf *Raft) GetState() (int, bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	return rf.Term, rf.role == "leader"
}

func (rf *Raft) Start(command any) (int, int, bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if rf.role != "leader" {
		return -1, rf.Term, false
	}
	rf.Log = append(rf.Log, entry{rf.Term, command})
	rf.persist()
	rf.broadcast()
	return rf.last(), rf.Term, true
}

func (rf *Raft) Snapshot(index int, snapshot []byte) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if index > rf.Base {
		rf.Log, rf.Base, rf.snapshot = rf.Log[index-rf.Base:], index, snapshot
		rf.persist()
	}
}

func (rf *Raft) last() int            { return rf.Base + len(rf.Log) - 1 }
func (rf *Raft) termAt(index int) int { return rf.Log[index-rf.Base].Term }

func (rf *Raft) resetTimer() {
	rf.deadline = time.Now().Add(time.Duration(300+rand.Intn(300)) * time.Millisecond)
}

func (rf *Raft) persist() {
	var state bytes.Buffer
	labgob.NewEncoder(&state).Encode(rf.durable)
	rf.persister.Save(state.Bytes(), rf.snapshot)
}

// persistForReply saves what a handler has changed.
func (rf *Raft) persistForReply() {
	if planted.Mistake != "persist-after-reply" {
		rf.persist()
		return
	}
	go func() {
		rf.mu.Lock()
		defer rf.mu.Unlock()
		rf.persist()
	}()
}

// hear takes in the term of a request or reply.
func (rf *Raft) hear(term int) {
	if planted.Mistake == "timer-reset" {
		rf.resetTimer()
	}
	if term > rf.Term {
		if rf.role == "leader" {
			rf.resetTimer() // a leader's timer does not run
		}
		rf.role, rf.Term, rf.Vote = "follower", term, -1
		rf.persistForReply()
	}
}

// outdated returns whether a reply belongs to a request that this node sent in another term or role.
func (rf *Raft) outdated(term int, role string) bool {
	return rf.role != role || rf.Term != term && planted.Mistake != "stale-replies"
}

func (rf *Raft) ticker() {
	for {
		rf.mu.Lock()
		pause := 100 * time.Millisecond
		if rf.role == "leader" {
			rf.broadcast()
		} else if left := time.Until(rf.deadline); left > 0 {
			pause = min(pause, left)
		} else {
			rf.campaign()
		}
		rf.mu.Unlock()
		time.Sleep(pause)
	}
}

func (rf *Raft) applier(applyCh chan raftapi.ApplyMsg, applied int) {
	rf.mu.Lock()
	for {
		for applied >= rf.commit {
			rf.committed.Wait()
		}
		var message raftapi.ApplyMsg
		if applied < rf.Base {
			applied = rf.Base
			message = raftapi.ApplyMsg{
				SnapshotValid: true, Snapshot: rf.snapshot, SnapshotTerm: rf.termAt(applied), SnapshotIndex: applied,
			}
		} else {
			applied++
			message = raftapi.ApplyMsg{CommandValid: true, Command: rf.Log[applied-rf.Base].Command, CommandIndex: applied}
		}
		if planted.Mistake == "apply-under-lock" {
			applyCh <- message
			continue
		}
		rf.mu.Unlock()
		applyCh <- message
		rf.mu.Lock()
	}
}

func (rf *Raft) commitUpTo(index int) {
	if index > rf.commit {
		rf.commit = index
		rf.committed.Signal()
	}
}
