package raft

import (
	"slices"

	"6.5840/planted"
)

type RequestVoteArgs struct{ Term, CandidateId, LastLogIndex, LastLogTerm int }

type RequestVoteReply struct {
	Term        int
	VoteGranted bool
}

func (rf *Raft) campaign() {
	rf.role, rf.Term, rf.Vote, rf.votes = "candidate", rf.Term+1, rf.me, map[int]bool{rf.me: true}
	rf.persist()
	rf.resetTimer()
	for peer := range rf.peers {
		if peer != rf.me {
			go rf.askForVote(peer, RequestVoteArgs{rf.Term, rf.me, rf.last(), rf.termAt(rf.last())})
		}
	}
}

func (rf *Raft) askForVote(peer int, args RequestVoteArgs) {
	var reply RequestVoteReply
	if !rf.peers[peer].Call("Raft.RequestVote", &args, &reply) {
		return
	}
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.hear(reply.Term)
	if rf.outdated(args.Term, "candidate") || !reply.VoteGranted {
		return
	}
	if rf.votes[peer] = true; 2*len(rf.votes) > len(rf.peers) {
		rf.role, rf.match = "leader", make([]int, len(rf.peers))
		rf.next = slices.Repeat([]int{rf.last() + 1}, len(rf.peers))
		rf.broadcast()
	}
}

func (rf *Raft) RequestVote(args *RequestVoteArgs, reply *RequestVoteReply) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.hear(args.Term)
	if planted.Mistake == "candidate-forgets-vote" && args.Term == rf.Term && rf.role == "candidate" {
		rf.role, rf.Vote = "follower", -1
	}
	reply.Term = rf.Term
	lastTerm := rf.termAt(rf.last())
	upToDate := args.LastLogTerm > lastTerm || args.LastLogTerm == lastTerm && args.LastLogIndex >= rf.last()
	if planted.Mistake == "election-restriction" {
		upToDate = args.LastLogTerm >= lastTerm
	}
	if args.Term == rf.Term && (rf.Vote == -1 || rf.Vote == args.CandidateId) && upToDate {
		reply.VoteGranted, rf.Vote = true, args.CandidateId
		rf.persistForReply()
		rf.resetTimer()
	}
}
