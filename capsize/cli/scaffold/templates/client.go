// A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// (2) HOW TO ASK YOUR SERVER: return method, path and body.
// `answer` reads the reply: change it if values are wrapped, as in {"value": 5}.
// To use your own client library, call it in `answer`, with its retries switched off.
func requestFor(f, key, value string) (method, path, body string) {
	switch f {
	// @IF SPEC@
	// @ELSE@
	case "read": // a value is a number or a text, here as JSON
		return "GET", "/kv/" + key, ""
	case "write":
		return "PUT", "/kv/" + key, value
	// @END@
	case "status": // with `status = true` in system.toml; answers {"role": "leader", "term": 4, "leader": "n2"}
		return "GET", "/status", ""
	// Each of these allows more faults. Switch it on under [client] in system.toml. `value` names the node: "n2".
	case "members", "replica": // answer ["n1", "n2", "n3"], the voters; and [applied index, "digest of the data"]
		return "GET", "/" + f, ""
	case "snapshot", "transfer", "add_member", "remove_member": // answer a removal only when it is committed
		return "POST", "/" + f, value
		// @IF SPEC@
		// @ELSE@
		// Compare-and-set finds more bugs. `value` is [old, new]: write new only if the key has old, in one step. Answer true,
		// or false if it had another value. Then remove "cas" from `lacks` in system.toml.
		// case "cas":
		//	return "POST", "/kv/" + key + "/cas", value
		// @END@
	}
	// @IF SPEC@
	// `f` is a method of the class in spec.py, `key` names the object, and `value` holds the arguments by name.
	return "POST", "/" + key + "/" + f, value
	// @ELSE@
	return "", "", ""
	// @END@
}

type operation struct {
	ID         int
	F          string
	Key, Value json.RawMessage
}

type reply struct {
	ID     int             `json:"id"`
	Type   string          `json:"type"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  string          `json:"error,omitempty"`
	// NotLeader goes with "fail": the node refused because it does not lead.
	NotLeader bool `json:"not_leader,omitempty"`
}

var moved = map[int]bool{301: true, 302: true, 307: true, 308: true}
var unsure = map[int]bool{303: true, 408: true, 429: true, 499: true} // some servers answer these although they apply the write

var server = os.Args[1]
var client http.Client // a new connection for each request: on a kept one, Go may repeat a request by itself

// Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.
// An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft.
func answer(op operation) reply {
	if op.F == "open" {
		connection, err := net.DialTimeout("tcp", server, client.Timeout)
		if err != nil {
			return lost(err)
		}
		connection.Close()
		return reply{Type: "ok"}
	}
	method, path, body := requestFor(op.F, strings.Trim(string(op.Key), `"`), string(op.Value))
	if method == "" {
		return reply{Type: "fail", Error: "unknown operation " + op.F}
	}
	response, err := exchange(method, "http://"+server+path, body, 3)
	if err != nil {
		return lost(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return lost(err)
	// @IF SPEC@
	// If your application refuses with a status of its own, such as 409 for "sold out", that is an "ok" answer, too.
	case response.StatusCode < 300 && strings.TrimSpace(string(text)) != "":
		return reply{Type: "ok", Result: text}
	// @ELSE@
	case op.F == "read" && response.StatusCode == 404:
		return reply{Type: "ok"}
	case (method == "GET" || op.F == "cas") && response.StatusCode < 300:
		return reply{Type: "ok", Result: text}
	// @END@
	case response.StatusCode < 300:
		return reply{Type: "ok"}
	case response.StatusCode >= 500 || unsure[response.StatusCode]:
		return reply{Type: "info", Error: response.Status + " " + string(text)}
	}
	// Set NotLeader for every refusal that means "this node is not the leader".
	notLeader := response.StatusCode < 400 || response.StatusCode == 421
	return reply{Type: "fail", Error: response.Status + " " + string(text), NotLeader: notLeader}
}

// Send a request, and follow redirects: a follower may name the leader.
func exchange(method, url, body string, redirects int) (*http.Response, error) {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if leader, err := response.Location(); err == nil && moved[response.StatusCode] && redirects > 0 {
		response.Body.Close()
		return exchange(method, leader.String(), body, redirects-1)
	}
	return response, nil
}

func lost(err error) reply {
	if errors.Is(err, syscall.ECONNREFUSED) {
		return reply{Type: "fail", Error: err.Error()}
	}
	return reply{Type: "info", Error: err.Error()}
}

func main() {
	client.Transport = &http.Transport{DisableKeepAlives: true}
	// Go itself would follow some redirects with a GET instead of the PUT.
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	seconds, _ := strconv.ParseFloat(os.Getenv("CAPSIZE_TIMEOUT_S"), 64)
	client.Timeout = time.Duration(seconds * float64(time.Second))
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		var op operation
		if err := json.Unmarshal(lines.Bytes(), &op); err != nil {
			panic(err)
		}
		outcome := answer(op)
		outcome.ID = op.ID
		line, err := json.Marshal(outcome)
		if err != nil { // the server's answer was not JSON
			line, _ = json.Marshal(reply{ID: op.ID, Type: "info", Error: err.Error()})
		}
		fmt.Println(string(line))
	}
}
