package main

// A core without Raft: each node has a map of its own, so `capsize simulate` finds stale reads at once.
// Put your library in its place at (1) to (5).

type node struct {
	out    *Out
	values map[string]string
}

func boot(b Boot, now int64, out *Out) Core {
	// (1) Start your library with b.Members, or after a crash with what b.Disk has.
	return &node{out, map[string]string{}}
}

func (n *node) Tick(now int64) {
	// (2) Let the library's time pass: call its tick as often as due.
	n.out.Wake = now + 25_000
}

func (n *node) Message(from uint64, data []byte) {
	// (3) Give the message to the library.
}

func (n *node) Request(id, f, key, value string) {
	// (4) Propose a write, and reply "ok" when it is applied; reply "fail" if the library refuses it.
	if f == "write" {
		n.values[key] = value
		n.out.Reply(id, "ok", "null")
	} else if value, ok := n.values[key]; ok {
		n.out.Reply(id, "ok", value)
	} else {
		n.out.Reply(id, "ok", "null")
	}
}

func (n *node) Synced(token string, ok bool) {}

func (n *node) Finish() {
	// (5) Write what the library wants to keep, then Sync, then Send its messages, then apply what is committed.
	n.out.State = `{"role": "follower"}`
}

func main() {
	// fresh_numbers: if you add the request "members", a removed member never returns under its old number.
	hello := map[string]any{"protocol": 1, "name": "my-raft", "requests": []string{"read", "write"}, "fresh_numbers": true}
	Serve(hello, boot)
}
