//go:build !joint

package main

// Before 3.4: no joint consensus.

import (
	"errors"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

func newRawNode(config *raft.Config) *raft.RawNode { return must(raft.NewRawNode(config, nil)) }

func members(voters []uint64) pb.ConfState { return pb.ConfState{Nodes: voters} }

func (n *node) change(string, []uint64) error { return errors.New("not supported") }

func (n *node) reconfigure(pb.Entry) bool { return false }
