package main

// labrpc on capsize's network: a call is one message and its reply another.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand"
	"reflect"
	"strings"
	"time"

	"6.5840/live"
	"6.5840/rules"
)

// patience has the times after which a call without a reply fails. As in the course, some fail soon, and other
// replies come several terms late.
var patience = []time.Duration{150 * time.Millisecond, 2500 * time.Millisecond, 2500 * time.Millisecond}

type network struct {
	me     uint64
	random *rand.Rand
	number int
	calls  map[int]chan letter // that wait for their replies, by number
}

// letter is a request or, without a method, a reply. It travels as a line of JSON, followed by the body in gob.
type letter struct {
	Life, Number int // of the caller
	Method       string
	Gossip       rules.Gossip
	body         []byte
	message      live.Cause // that brought it
}

func (n *node) call(peer int, method string, args, reply any) bool {
	rpc := n.watch.Calls(peer, method, args, reply)
	n.number++
	number, answer := n.number, make(chan letter, 1)
	n.calls[number] = answer
	defer delete(n.calls, number)
	n.send(peer, letter{Life: n.watch.Life, Number: number, Method: method}, args, nameOf(method))
	n.watch.SentRequest(rpc)
	timer := time.NewTimer(patience[n.random.Intn(len(patience))])
	defer timer.Stop()
	select {
	case <-timer.C:
		return false
	case got := <-answer:
		decode(got.body, reply) // like the course's, this keeps old values where the reply has zeros
		n.watch.Returns(rpc, reply, got.message, got.Gossip)
		return true
	}
}

func (n *node) Message(from uint64, data []byte) {
	if !n.running {
		return
	}
	var got letter
	head, body, _ := bytes.Cut(data, []byte("\n"))
	json.Unmarshal(head, &got)
	got.body, got.message = body, live.Cause{From: from, To: n.me, Data: data}
	if got.Method != "" {
		live.Go(func() { n.handle(int(from), got) })
	} else if answer := n.calls[got.Number]; answer != nil && got.Life == n.watch.Life {
		delete(n.calls, got.Number)
		answer <- got
	}
}

// handle runs the method that a request names, and sends its reply.
func (n *node) handle(from int, request letter) {
	handler := reflect.ValueOf(n.raft).MethodByName(nameOf(request.Method))
	if !strings.HasPrefix(request.Method, "Raft.") || !handler.IsValid() || handler.Type().NumIn() != 2 ||
		handler.Type().In(1).Kind() != reflect.Pointer {
		panic(fmt.Sprintf("Call(%q): Raft has no such handler; it needs the form Name(args *A, reply *R)", request.Method))
	}
	args, reply := reflect.New(handler.Type().In(0)), reflect.New(handler.Type().In(1).Elem())
	decode(request.body, args.Interface())
	n.watch.Offers(request.body)
	rpc := n.watch.Arrives(from, request.Method, args.Interface(), reply.Interface(), request.message, request.Gossip)
	handler.Call([]reflect.Value{args.Elem(), reply})
	if n.watch.Answers(rpc, reply.Interface()) {
		n.write(n.disk["state"], n.disk["snapshot"])
	}
	n.send(from, letter{Life: request.Life, Number: request.Number}, reply.Interface(), nameOf(request.Method)+"Reply")
	n.watch.SentReply(rpc, reply.Interface())
}

func (n *node) send(to int, head letter, body any, kind string) {
	head.Gossip = n.watch.Gossip
	line, _ := json.Marshal(head)
	n.flush()
	n.out.Send(uint64(to), encode(append(line, '\n'), body), kind)
}

func nameOf(method string) string { return method[strings.LastIndex(method, ".")+1:] }
