package main

// Messages from and to other nodes, and what the library learns about their fate.

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

func (n *node) Message(_ uint64, data []byte) {
	m := unmarshal(data, &pb.Message{})
	if m.GetType() == pb.MsgSnap {
		// The library takes the snapshot's members at once. An older change must not be applied to those.
		if !n.config.AsyncStorageWrites {
			n.appender.flush()
		}
		n.applier.flush()
	}
	n.step(m)
}

func (n *node) step(m *pb.Message) {
	n.reportVote(m)
	if m.GetType() == pb.MsgAppResp {
		n.stepAcknowledgement(m)
		return
	}
	_ = n.raw.Step(m) // a message that it refuses counts as lost
	if m.GetType() == pb.MsgTimeoutNow {
		n.noteElection()
	}
}

func (n *node) send(m *pb.Message) {
	n.checkMessageSize(m)
	if m.GetType() == pb.MsgSnap {
		n.submit(&n.snapshotSender, func() { n.sendSnapshot(m) })
	} else if !n.transmit(m, "unreachable") {
		n.raw.ReportUnreachable(m.GetTo())
		n.checkLeft(m.GetTo(), tracker.StateReplicate, "ReportUnreachable")
	}
}

func (n *node) sendSnapshot(m *pb.Message) {
	status, reporter := raft.SnapshotFinish, &n.snapshotSender
	// A snapshot must not be of a later term than its message.
	if n.stored != nil && n.raw.BasicStatus().GetTerm() == m.GetTerm() && n.rarely(n.delegate.lag) {
		m, reporter = proto.CloneOf(m), &n.delegate
		m.Snapshot = n.stored
		if n.random.Intn(2) == 0 {
			m.Snapshot = n.takeSnapshot()
		}
	}
	if !n.transmit(m, "snapshot-failed") {
		status = raft.SnapshotFailure
	}
	n.submit(reporter, func() {
		n.raw.ReportSnapshot(m.GetTo(), status)
		n.checkLeft(m.GetTo(), tracker.StateSnapshot, "ReportSnapshot")
	})
}

// transmit returns false if it gives the rare answer `failure`. Half of those messages arrive nevertheless.
func (n *node) transmit(m *pb.Message, failure string) bool {
	failed := n.rarely(failure)
	if !failed || n.random.Intn(2) == 0 {
		n.out.Send(m.GetTo(), marshal(m), pb.MessageType_name[int32(m.GetType())])
		n.reportVote(m)
	}
	return !failed
}

// deliver hands on what had to wait for a local write.
func (n *node) deliver(messages []*pb.Message) {
	for _, m := range messages {
		if m.GetTo() == n.name {
			n.step(m)
		} else {
			n.send(m)
		}
	}
}

func (n *node) reportVote(m *pb.Message) {
	if m.GetType() == pb.MsgVoteResp && !m.GetReject() {
		n.out.Vote(m.GetTerm(), m.GetFrom(), m.GetTo())
	}
}
