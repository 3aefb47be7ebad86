// Command client connects capsize to one raftkv node. It reads one JSON request
// a line and prints one answer a line, concurrently. It never repeats a request.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

type request struct {
	ID         int
	F          string
	Key, Value json.RawMessage
	TimeoutS   float64 `json:"timeout_s"`
}

type reply struct {
	ID         int    `json:"id"`
	Type       string `json:"type"` // ok; fail: certainly no effect; info: unknown
	Result     any    `json:"result"`
	Error      string `json:"error,omitempty"`
	Concurrent bool   `json:"concurrent"`
}

type object = map[string]any

var (
	server string
	// Go repeats a POST only if none of it was sent.
	transport = &http.Transport{MaxIdleConnsPerHost: 64}
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: client HOST:PORT")
	}
	server = os.Args[1]
	timeoutS, _ := strconv.ParseFloat(os.Getenv("CAPSIZE_TIMEOUT_S"), 64)
	var printing sync.Mutex
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for in.More() {
		req := request{TimeoutS: timeoutS}
		if err := in.Decode(&req); err != nil {
			log.Fatal(err)
		}
		go func() {
			r := answer(req)
			r.ID, r.Concurrent = req.ID, true
			printing.Lock()
			defer printing.Unlock()
			out.Encode(r)
		}()
	}
}

// answer stores keys and values as their JSON text, so that they keep their type.
func answer(req request) reply {
	key := string(req.Key)
	client := &http.Client{Transport: transport, Timeout: time.Duration(req.TimeoutS * float64(time.Second))}
	switch req.F {
	case "open":
		conn, err := net.DialTimeout("tcp", server, client.Timeout)
		if err != nil {
			return lost(err)
		}
		conn.Close()
		return reply{Type: "ok"}
	case "read", "get":
		return command(client, object{"op": "read", "key": key})
	case "write", "put":
		return command(client, object{"op": "write", "key": key, "value": string(req.Value)})
	case "delete":
		return command(client, object{"op": "delete", "key": key})
	case "cas":
		var pair [2]json.RawMessage
		if err := json.Unmarshal(req.Value, &pair); err != nil {
			return reply{Type: "fail", Error: err.Error()}
		}
		return command(client, object{"op": "cas", "key": key, "expect": string(pair[0]), "value": string(pair[1])})
	case "snapshot":
		return command(client, object{"op": "snapshot"})
	case "transfer", "add_member", "remove_member":
		var name string
		var nodes map[string]struct{ Peer struct{ Raft string } }
		json.Unmarshal(req.Value, &name)
		json.Unmarshal([]byte(os.Getenv("CAPSIZE_NODES")), &nodes)
		id, _ := strconv.Atoi(strings.TrimPrefix(name, "n"))
		return command(client, object{"op": strings.TrimSuffix(req.F, "_member"), "node": id, "addr": nodes[name].Peer.Raft})
	case "status", "members", "replica":
		return status(client, req.F)
	}
	return reply{Type: "fail", Error: "unknown operation " + req.F}
}

func command(client *http.Client, c object) reply {
	var r struct{ Code, Value, Reason string }
	body, _ := json.Marshal(c)
	resp, err := client.Post("http://"+server+"/command", "application/json", bytes.NewReader(body))
	if err = decode(resp, err, &r); err != nil {
		return lost(err)
	}
	switch {
	case r.Code == "rejected":
		return reply{Type: "fail", Error: r.Reason}
	case r.Code != "ok" && r.Code != "not-found" && r.Code != "mismatch":
		return reply{Type: "info", Error: r.Reason}
	case c["op"] == "cas":
		return reply{Type: "ok", Result: r.Code == "ok"}
	case json.Valid([]byte(r.Value)):
		return reply{Type: "ok", Result: json.RawMessage(r.Value)}
	case r.Value != "": // damaged: capsize must see it
		return reply{Type: "ok", Result: r.Value}
	}
	return reply{Type: "ok"}
}

func status(client *http.Client, f string) reply {
	var s struct {
		Role, Digest                                     string
		Leader, Term, Vote, First, Last, Commit, Applied uint64
		Members                                          []uint64
	}
	url := "http://" + server + "/status"
	if f == "replica" {
		url += "?digest"
	}
	resp, err := client.Get(url)
	if err = decode(resp, err, &s); err != nil {
		return lost(err)
	}
	switch f {
	case "replica":
		return reply{Type: "ok", Result: []any{s.Applied, s.Digest}}
	case "members":
		names := []any{}
		for _, id := range s.Members {
			names = append(names, nodeName(id))
		}
		return reply{Type: "ok", Result: names}
	}
	return reply{Type: "ok", Result: object{
		"role": strings.TrimPrefix(s.Role, "pre"), "term": s.Term, "leader": nodeName(s.Leader), "vote": nodeName(s.Vote),
		"commit_index": s.Commit, "applied_index": s.Applied, "last_index": s.Last, "base_index": s.First - 1,
	}}
}

func nodeName(id uint64) any {
	if id == 0 {
		return nil
	}
	return fmt.Sprintf("n%d", id)
}

func decode(resp *http.Response, err error, into any) error {
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(into)
}

func lost(err error) reply {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return reply{Type: "fail", Error: err.Error()}
	}
	return reply{Type: "info", Error: err.Error()}
}
