//go:build mistakes

package main

// Five mistakes that users of the library made, to see whether the simulator finds them:
// `go build -tags mistakes`, then `--opt mistake=send-early`. Without the tag, nothing here is compiled.

import (
	"os"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

func init() {
	settings["mistake"] = []any{
		"send-early", "local-reads", "forget-members", "apply-twice", "doubled-proposals",
	}
	Serve(hello, func(b Boot, now int64, out *Out) Core {
		mistake, _ := b.Settings["mistake"].(string)
		if snapshot := b.Disk["snapshot"]; mistake == "forget-members" && snapshot != nil {
			forgetful := unmarshal(snapshot, &pb.Snapshot{})
			forgetful.Metadata.ConfState = &pb.ConfState{}
			b.Disk["snapshot"] = marshal(forgetful)
		}
		durable, found := b.Disk["state"]
		delete(b.Disk, "state")
		n := boot(b, now, out).(*node)
		if found { // the map survived, and the entries behind the snapshot will change it again
			n.state = decode[machine](durable)
		}
		return &mistaken{n, mistake}
	})
	os.Exit(0)
}

type mistaken struct {
	*node
	mistake string
}

func (n *mistaken) Request(id, f, key, value string) {
	if n.mistake == "local-reads" && f == "read" && n.raw.BasicStatus().RaftState == raft.StateLeader {
		n.out.Reply(id, "ok", n.state.read(key))
		return
	}
	n.node.Request(id, f, key, value)
}

func (n *mistaken) Finish() {
	before := n.applied
	n.node.Finish()
	switch n.mistake {
	case "send-early": // before what they say is durable
		sends := func(step string) bool { return strings.HasPrefix(step, `["send"`) }
		steps := splitArray("[" + string(n.out.do) + "]")
		others := slices.DeleteFunc(slices.Clone(steps), sends)
		steps = append(slices.DeleteFunc(steps, func(step string) bool { return !sends(step) }), others...)
		n.out.do = []byte(strings.Join(steps, ","))
	case "doubled-proposals":
		clear(n.state.Done)
	case "apply-twice":
		clear(n.state.Done)
		if n.applied != before {
			n.out.Write(map[string][]byte{"state": n.state.encode()})
		}
	}
}
