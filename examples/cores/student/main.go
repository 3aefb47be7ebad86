// The driver around a Raft of MIT's 6.5840: it plays the course's network, Persister and service. check.py builds it.
package main

import (
	"bytes"
	"fmt"
	"math/rand"
	"reflect"
	"strings"
	"time"

	"6.5840/labrpc"
	"6.5840/live"
	"6.5840/planted"
	"6.5840/raft"
	"6.5840/rules"
)

var hello = map[string]any{
	"protocol": 1, "name": "raft.go", "requests": []string{"read", "write"},
	"settings": map[string]any{
		"part":           []string{"D"}, // A: elections, B: log, C: persistence, D: snapshots
		"snapshot_every": []int{0, 10, 10},
		"mistake":        []string{"none"},
		"skip":           []string{"none"}, // names of rules, with commas
		"fields":         []string{"none"}, // such as PrevLogTerm=Before, with commas
		"calm":           []bool{false},    // the run has no faults
	},
}

func init() { live.Serve(hello, boot) }

func main() {}

// Raft is what all editions of the course have in common. So is Start, but its command may have any type.
type Raft interface {
	GetState() (term int, leads bool)
}

// node is one life of one server.
type node struct {
	out     *live.Out
	raft    Raft
	start   reflect.Value // its method Start
	watch   *rules.Watch
	part    string
	running bool              // whether Make has returned
	disk    map[string][]byte // what was written last
	dirty   bool              // whether a write waits for its sync
	network
	service
}

func boot(b live.Boot, out *live.Out) live.Node {
	n := &node{out: out, part: fmt.Sprint(b.Settings["part"]), disk: b.Disk}
	planted.Mistake = fmt.Sprint(b.Settings["mistake"])
	options := rules.Options{
		Skip: strings.Split(fmt.Sprint(b.Settings["skip"]), ","), Calm: b.Settings["calm"] == true,
		Persists: n.part >= "C", Fields: map[string]string{},
	}
	for _, pair := range strings.Split(fmt.Sprint(b.Settings["fields"]), ",") {
		field, name, _ := strings.Cut(pair, "=")
		options.Fields[field] = name
	}
	if !options.Persists && len(b.Disk) > 0 {
		select {} // it panicked and has saved nothing; a return would only hide that behind other failures
	}
	n.watch = rules.New(int(b.Name), len(b.Members), b.Disk["notes"], b.Disk["state"], out, options)
	n.network = network{me: b.Name, random: rand.New(rand.NewSource(b.Seed)), calls: map[int]chan letter{}}
	n.service = service{waiting: map[string]chan string{}, state: state{Values: map[string]string{}}}
	if every, ok := b.Settings["snapshot_every"].(float64); ok && n.part == "D" {
		n.snapshotEvery = int(every)
	}
	go n.run(b)
	return n
}

// run starts the Raft.
func (n *node) run(b live.Boot) {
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
	start(n, raft.Make, peers, int(b.Name)-1, b.Disk["state"], snapshot)
	term, _ := n.getState()
	n.watch.Booted(term, len(snapshot) > 0)
	n.running = true
}

// persister is the Persister of tester1 or, until 2024, its copy in the package raft.
type persister[P any] interface {
	*P
	Open(state, snapshot []byte, write func(state, snapshot []byte))
}

// start calls Make. Editions differ in the types of its Persister, its messages and its result.
func start[P, Message any, Persister persister[P], R Raft](
	n *node, makeRaft func([]*labrpc.ClientEnd, int, Persister, chan Message) R,
	peers []*labrpc.ClientEnd, me int, state, snapshot []byte,
) {
	defer n.watch.Enter("Make")()
	applyCh, saves := make(chan Message), Persister(new(P))
	saves.Open(state, snapshot, n.save)
	n.raft = makeRaft(peers, me, saves, applyCh)
	n.start = reflect.ValueOf(n.raft).MethodByName("Start")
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
	if !n.running { // capsize would assume the last term before the crash, which need not have reached the disk
		return fmt.Sprintf(`{"role":"follower","term":%d}`, n.watch.Promised)
	}
	role := "follower"
	term, leads := n.getState()
	if n.watch.BeganToLead(term) || leads {
		role = "leader"
	} else if n.watch.Campaigns() {
		role = "candidate"
	}
	return fmt.Sprintf(`{"role":"%s","term":%d}`, role, term)
}

// save is Persister.Save. As in the course it takes no time, but the node can crash right before or after it.
func (n *node) save(state, snapshot []byte) {
	n.watch.Saved(state, snapshot)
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
