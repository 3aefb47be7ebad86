package raft

import (
	"slices"

	"6.5840/planted"
)

// AppendEntriesArgs also does the work of InstallSnapshot: a snapshot in it ends at PrevLogIndex.
type AppendEntriesArgs struct {
	Term, PrevLogIndex, PrevLogTerm, LeaderCommit int
	Entries                                       []entry
	Snapshot                                      []byte
}

type AppendEntriesReply struct {
	Term, Commit int
	Success      bool
}

func (rf *Raft) broadcast() {
	for peer := range rf.peers {
		if peer != rf.me {
			rf.replicate(peer)
		}
	}
}

func (rf *Raft) replicate(peer int) {
	prev := max(rf.next[peer]-1, rf.Base)
	args := AppendEntriesArgs{rf.Term, prev, rf.termAt(prev), rf.commit, slices.Clone(rf.Log[prev+1-rf.Base:]), nil}
	if rf.next[peer] <= rf.Base {
		args.Snapshot = rf.snapshot
	}
	go func() {
		var reply AppendEntriesReply
		if rf.peers[peer].Call("Raft.AppendEntries", &args, &reply) {
			rf.replicated(peer, args, reply)
		}
	}()
}

func (rf *Raft) replicated(peer int, args AppendEntriesArgs, reply AppendEntriesReply) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.hear(reply.Term)
	if rf.outdated(args.Term, "leader") {
		return
	}
	if !reply.Success {
		if next := max(reply.Commit, rf.match[peer]) + 1; next < rf.next[peer] {
			rf.next[peer] = next
			rf.replicate(peer)
		}
		return
	}
	rf.match[peer] = max(rf.match[peer], min(args.PrevLogIndex+len(args.Entries), rf.last()))
	rf.next[peer], rf.match[rf.me] = rf.match[peer]+1, rf.last()
	index := slices.Sorted(slices.Values(rf.match))[(len(rf.peers)-1)/2]
	if index > rf.commit && (rf.termAt(index) == rf.Term || planted.Mistake == "figure-8") {
		rf.commitUpTo(index)
	}
}

func (rf *Raft) AppendEntries(args *AppendEntriesArgs, reply *AppendEntriesReply) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.hear(args.Term)
	if reply.Term, reply.Commit = rf.Term, rf.commit; args.Term < rf.Term {
		return
	}
	rf.role = "follower"
	rf.resetTimer()
	if planted.Mistake == "vote-again" {
		rf.Vote = -1
	}
	prev := args.PrevLogIndex
	if planted.Mistake == "success-without-entries" && prev < rf.Base {
		reply.Success = true
		return
	}
	if prev > rf.last() || prev > rf.Base && rf.termAt(prev) != args.PrevLogTerm {
		if args.Snapshot == nil {
			return
		}
		rf.Log, rf.Base, rf.snapshot = []entry{{Term: args.PrevLogTerm}}, prev, args.Snapshot
		rf.persistForReply()
	}
	if planted.Mistake == "always-cut" && prev >= rf.Base && prev < rf.last() {
		rf.Log = rf.Log[:prev+1-rf.Base]
		rf.persistForReply()
	}
	for i, sent := range args.Entries {
		if index := prev + 1 + i; index > rf.last() || index > rf.Base && rf.termAt(index) != sent.Term {
			rf.Log = append(rf.Log[:index-rf.Base], args.Entries[i:]...)
			rf.persistForReply()
			break
		}
	}
	reply.Success = true
	rf.commitUpTo(min(args.LeaderCommit, prev+len(args.Entries)))
}
