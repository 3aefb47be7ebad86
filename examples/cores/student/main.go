// The driver around a Raft of MIT's 6.5840: it plays the course's network, Persister and service. check.py builds it.
package main

import (
	"bytes"
	"fmt"
	"math/rand"
	"strings"
	"time"

	"6.5840/labrpc"
	"6.5840/live"
	"6.5840/planted"
	"6.5840/raft"
	"6.5840/rules"
	"6.5840/tester1"
)

var hello = map[string]any{
	"protocol": 1, "name": "raft.go", "requests": []string{"read", "write"},
	"settings": map[string]any{
		"part":           []string{"D"}, // A: elections, B: log, C: persistence, D: snapshots
		"snapshot_every": []int{0, 10, 10},
		"mistake":        []string{"none"},
		"skip":           []string{"none"}, // names of rules, with commas
		"calm":           []bool{false},    // the run has no faults
	},
}

func init() { live.Serve(hello, boot) }

func main() {}

// Raft is what all editions of the course have in common.
type Raft interface {
	GetState() (term int, leads bool)
	Start(command any) (index, term int, leads bool)
}

// node is one life of one server.
type node struct {
	out   *live.Out
	raft  Raft
	watch *rules.Watch
	part  string
	disk  map[string][]byte // what was written last
	dirty bool              // whether a write waits for its sync
	network
	service
}

func boot(b live.Boot, out *live.Out) live.Node {
	n := &node{out: out, part: fmt.Sprint(b.Settings["part"]), disk: b.Disk}
	planted.Mistake = fmt.Sprint(b.Settings["mistake"])
	options := rules.Options{Skip: strings.Split(fmt.Sprint(b.Settings["skip"]), ","), Calm: b.Settings["calm"] == true}
	if n.part < "C" {
		if len(b.Disk) > 0 {
			select {} // it panicked and has saved nothing; a return would only hide that behind other failures
		}
		options.Skip = append(options.Skip, "persist")
	}
	n.watch = rules.New(int(b.Name), len(b.Members), b.Disk["notes"], options)
	n.network = network{random: rand.New(rand.NewSource(b.Seed)), calls: map[int]chan letter{}}
	n.service = service{waiting: map[string]chan string{}, state: state{Values: map[string]string{}}}
	if every, ok := b.Settings["snapshot_every"].(float64); ok && n.part == "D" {
		n.snapshotEvery = int(every)
	}
	// Many Rafts seed their random numbers from the clock, so no two nodes may start at the same time.
	time.Sleep(time.Duration(n.random.Intn(5000)) * time.Microsecond)
	n.write(b.Disk["state"], b.Disk["snapshot"])
	n.flush() // no later life may take the number of this one
	go n.watch.Run()

	snapshot := b.Disk["snapshot"]
	if len(snapshot) > 0 {
		n.restore(read(snapshot).Index, snapshot)
	}
	peers := make([]*labrpc.ClientEnd, len(b.Members))
	for i := range peers {
		peers[i] = &labrpc.ClientEnd{Send: func(method string, args, reply any) bool { return n.call(i+1, method, args, reply) }}
	}
	start(n, raft.Make, peers, int(b.Name)-1, tester.Open(b.Disk["state"], snapshot, n.save))
	term, _ := n.getState()
	n.watch.Booted(term, len(snapshot) > 0)
	return n
}

// start calls Make. Editions differ in the types of its messages and of its result.
func start[Message any, R Raft](
	n *node, makeRaft func([]*labrpc.ClientEnd, int, *tester.Persister, chan Message) R,
	peers []*labrpc.ClientEnd, me int, persister *tester.Persister,
) {
	defer n.watch.Enter("Make")()
	applyCh := make(chan Message)
	n.raft = makeRaft(peers, me, persister, applyCh)
	go func() {
		for message := range applyCh {
			n.apply(message)
		}
	}()
}

func (n *node) getState() (term int, leads bool) {
	defer n.watch.Enter("GetState")()
	term, leads = n.raft.GetState()
	n.watch.Is(term, leads)
	return term, leads
}

func (n *node) State() string {
	role := "follower"
	term, leads := n.getState()
	if leads {
		role = "leader"
	} else if n.watch.Campaigns() {
		role = "candidate"
	}
	return fmt.Sprintf(`{"role":"%s","term":%d}`, role, term)
}

// save is Persister.Save. As in the course it takes no time, but the node can crash right before or after it.
func (n *node) save(state, snapshot []byte) {
	n.watch.Saved(len(snapshot) > 0)
	if !bytes.Equal(state, n.disk["state"]) || !bytes.Equal(snapshot, n.disk["snapshot"]) {
		n.write(state, snapshot)
	}
}

func (n *node) write(state, snapshot []byte) {
	batch := map[string][]byte{"notes": n.watch.Notes()}
	for key, data := range map[string][]byte{"state": state, "snapshot": snapshot} {
		if !bytes.Equal(data, n.disk[key]) {
			batch[key], n.disk[key] = data, data
		}
	}
	n.out.Write(batch)
	n.dirty = true
}

// flush makes the saves durable before anything that follows them can be seen.
func (n *node) flush() {
	if n.dirty {
		n.dirty = false
		n.out.Flush()
	}
}
