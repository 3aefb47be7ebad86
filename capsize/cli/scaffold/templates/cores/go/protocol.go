package main

// The protocol of `capsize simulate --core`, the same for every core in Go: a line of events in, a line of answers out.

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
)

// Core is one node. It reads no clock, starts no goroutine, and draws no randomness but from Boot.Seed.
type Core interface {
	Tick(now int64)                   // the time in µs; called before every other event, too
	Message(from uint64, data []byte) // from another node
	Request(id, f, key, value string) // from a client; Out.Reply answers it, now or later. All but f are JSON
	Synced(token string, ok bool)     // the result of a sync with a token
	Finish()                          // called after every event: write, sync, send, apply, reply
}

// RareCore is a Core that names rare answers in its hello.
type RareCore interface {
	Rare(probabilities map[string]float64) // the answers that are on from now
}

// Boot is what a node starts with. All that it knew before a crash is on its disk, which is empty the first time.
type Boot struct {
	Name     uint64
	Members  []uint64 // empty if the node joins a cluster that exists
	Seed     int64
	Disk     map[string][]byte
	Settings map[string]any
}

// Out collects what a node does. The simulator does it in this order, and may crash the node between any two steps.
type Out struct {
	Wake  int64  // when the node wants its next tick, in µs
	State string // facts for the checkers: {"role": "leader", "term": 3, "commit": 17, "applied": 17}
	do    []byte // the steps, with commas between them
	core  Core
}

// Write writes a batch; nil deletes a key. It is atomic, but durable only after the next sync.
func (o *Out) Write(batch map[string][]byte) { o.add("write", encode(batch)) }

// Logged reports the last entry of the log that the next Write has.
func (o *Out) Logged(index, term uint64) { o.add("logged", index, term) }

// Sync makes all writes durable. The node waits, or gives a token (a number) and goes on until Core.Synced.
func (o *Out) Sync(token ...string) { o.add("sync", strings.Join(token, ",")) }

// Send sends a message. The kind is its type, for faults and for the reader.
func (o *Out) Send(to uint64, data []byte, kind string) { o.add("send", to, data, `"`+kind+`"`) }

// Reply answers a client: "ok" with a result in JSON, "fail" (it certainly did not happen) or "info" (unknown).
func (o *Out) Reply(id, outcome, result string) { o.add("reply", id, `"`+outcome+`"`, result) }

// Applied reports an entry that was carried out, and Restored a snapshot that replaced everything.
func (o *Out) Applied(index, term uint64, data []byte) {
	o.add("applied", index, term, uint64(crc32.ChecksumIEEE(data)))
}
func (o *Out) Restored(index, term uint64) { o.add("restored", index, term) }

// Vote reports a vote that this node has just sent, or got as a candidate.
func (o *Out) Vote(term, voter, candidate uint64) { o.add("vote", term, voter, candidate) }

// Members reports the configuration, after boot and at each change. `outgoing` has the old voters of a joint one.
func (o *Out) Members(voters, learners, outgoing []uint64) {
	list := func(nodes []uint64) string { return encode(append([]uint64{}, nodes...)) }
	o.add("members", list(voters), list(learners), list(outgoing))
}

// Rare reports that the library got this rare answer.
func (o *Out) Rare(name string) { o.add("rare", `"`+name+`"`) }

// Cause names a message that was sent in this run: the latest from one node to another with this Data or of this Kind.
type Cause struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	Data []byte `json:"data,omitempty"`
	Kind string `json:"kind,omitempty"`
}

// Violation reports a broken rule, such as "one-vote", with what was seen and what to do. The run ends at this step.
func (o *Out) Violation(name, sentence, advice string, causes ...Cause) {
	o.add("violation", encode(name), encode(sentence), encode(advice), encode(append([]Cause{}, causes...)))
}

// add appends a step. Its items are numbers, bytes, and strings that are JSON or empty.
func (o *Out) add(name string, items ...any) {
	if len(o.do) > 0 {
		o.do = append(o.do, ',')
	}
	step := append(append(append(o.do, `["`...), name...), '"')
	for _, item := range items {
		switch item := item.(type) {
		case uint64:
			step = strconv.AppendUint(append(step, ','), item, 10)
		case []byte:
			step = append(base64.StdEncoding.AppendEncode(append(step, `,"`...), item), '"')
		case string:
			if item != "" {
				step = append(append(step, ','), item...)
			}
		}
	}
	o.do = append(step, ']')
}

// Serve answers lines of events until stdin ends. `hello` says what the core can do.
func Serve(hello map[string]any, boot func(Boot, int64, *Out) Core) {
	runtime.GOMAXPROCS(1) // further threads would only spin
	debug.SetGCPercent(400)
	in, nodes, answers := bufio.NewReaderSize(os.Stdin, 1<<20), map[string]*Out{}, []byte{'['}
	for line, err := in.ReadString('\n'); err == nil; line, err = in.ReadString('\n') {
		answers = answers[:1]
		for _, event := range splitArray(line) {
			answers = append(step(answers, nodes, splitArray(event), hello, boot), ',')
		}
		os.Stdout.Write(append(answers[:max(1, len(answers)-1)], "]\n"...))
	}
}

// step appends the answer to one event.
func step(to []byte, nodes map[string]*Out, event []string, hello any, boot func(Boot, int64, *Out) Core) (line []byte) {
	defer func() {
		if why := recover(); why != nil {
			stack := regexp.MustCompile(`\S+\.go:\d+`).FindAllString(string(debug.Stack()), -1)
			line = append(to, encode(map[string]any{"died": fmt.Sprint(why, "\n", strings.Join(stack, "\n"))})...)
		}
	}()
	number := func(i int) int64 { value, _ := strconv.ParseInt(event[i], 10, 64); return value }
	text := func(i int) string { return event[i][1 : len(event[i])-1] } // for those without escapes
	node, now, kind := event[0], number(1), text(2)
	if kind == "hello" {
		return append(to, encode(hello)...)
	} else if kind == "boot" {
		nodes[node] = &Out{}
		nodes[node].core = boot(decode[Boot]([]byte(event[3])), now, nodes[node])
	}
	out := nodes[node]
	out.core.Tick(now)
	switch kind {
	case "message":
		for i := 3; i < len(event); i += 2 {
			data, _ := base64.StdEncoding.DecodeString(text(i + 1))
			out.core.Message(uint64(number(i)), data)
		}
	case "request":
		out.core.Request(event[3], text(4), event[5], event[6])
	case "synced", "failed":
		out.core.Synced(event[3], kind == "synced")
	case "rare":
		out.core.(RareCore).Rare(decode[map[string]float64]([]byte(event[3])))
	case "end":
		delete(nodes, node)
	}
	out.core.Finish()
	line = strconv.AppendInt(append(append(append(to, `{"do":[`...), out.do...), `],"wake":`...), out.Wake, 10)
	out.do = out.do[:0]
	return append(append(append(line, `,"state":`...), out.State...), '}')
}

// splitArray returns the items of a JSON array. The package json would take longer for that than most libraries for a step.
func splitArray(array string) []string {
	items, depth, start := make([]string, 0, 8), 0, strings.IndexByte(array, '[')+1
	for i := start; depth >= 0; i++ {
		switch array[i] {
		case '"':
			for i++; array[i] != '"'; i++ {
				if array[i] == '\\' {
					i++
				}
			}
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
		if depth < 0 || depth == 0 && array[i] == ',' {
			if item := strings.TrimSpace(array[start:i]); item != "" {
				items = append(items, item)
			}
			start = i + 1
		}
	}
	return items
}

func encode(value any) string {
	data, _ := json.Marshal(value)
	return string(data)
}

func decode[T any](data []byte) (value T) {
	if err := json.Unmarshal(data, &value); err != nil {
		panic(err)
	}
	return value
}
