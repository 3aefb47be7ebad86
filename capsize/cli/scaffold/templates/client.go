// A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.
// Requests run at the same time, each in a goroutine. To get one program for each client instead, see `serve`.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// What your server's replies mean, one per line; `capsize doctor` prints the lines. Example: not-leader 503 ask *
// ok: a success, or the application's refusal. absent: a read found no key. fail: it did nothing, and never will.
// not-leader: the same, from a follower. info: it may still take effect. * is any text; the longest pattern wins.
const REPLIES = `
`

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
	TimeoutS   float64 `json:"timeout_s"`
}

type reply struct {
	ID     int             `json:"id"`
	Type   string          `json:"type"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  string          `json:"error,omitempty"`
	// NotLeader goes with "fail": the node refused because it does not lead.
	NotLeader bool `json:"not_leader,omitempty"`
	// Unlisted makes capsize show the line for REPLIES in this file.
	Unlisted string `json:"unlisted,omitempty"`
	// Concurrent lets this program serve all clients of its node.
	Concurrent bool `json:"concurrent"`
}

var moved = map[int]bool{301: true, 302: true, 307: true, 308: true}
var reportsError = regexp.MustCompile(`"err(or)?":("[^"]|[{t1-9-])|"success":false`)

var server = os.Args[1]
var client http.Client  // a new connection for each request: on a kept one, Go may repeat a request by itself
var keeping http.Client // keeps its connections, which is much cheaper

// The requests that change nothing, so that a repeat does no harm.
// @IF SPEC@
// Add the queries of your class.
var harmless = map[string]bool{"status": true}

// @ELSE@
var harmless = map[string]bool{"status": true, "read": true}

// @END@
// Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.
// An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft.
func answer(op operation) reply {
	timeout := time.Duration(op.TimeoutS * float64(time.Second))
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, errors.New("timed out"))
	defer cancel()
	if op.F == "open" {
		keeping.CloseIdleConnections()
		connection, err := new(net.Dialer).DialContext(ctx, "tcp", server)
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
	sender := &client
	if harmless[op.F] {
		sender = &keeping
	}
	response, err := exchange(ctx, sender, method, "http://"+server+path, body, 3)
	if err != nil {
		return lost(err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		return lost(err)
	}
	status := response.StatusCode
	text := strings.Join(strings.Fields(fmt.Sprintf("%d %s", status, content)), " ")
	meaning := listedMeaning(op.F, text)
	if meaning == "" {
		meaning = usualMeaning(op, status, content)
	}
	switch {
	// @IF SPEC@
	case meaning == "ok" && status >= 300:
		return reply{Type: "ok", Result: []byte(fmt.Sprintf(`{"error": %d}`, status))}
	case meaning == "ok":
		return reply{Type: "ok", Result: valueOf(content)}
	// @ELSE@
	case meaning == "ok" && op.F == "cas" && status >= 300:
		return reply{Type: "ok", Result: []byte("false")}
	case meaning == "ok" && op.F == "cas" && !json.Valid(content):
		return reply{Type: "ok", Result: []byte("true")}
	case meaning == "ok" && (method == "GET" || op.F == "cas"):
		return reply{Type: "ok", Result: valueOf(content)}
	// @END@
	case meaning == "ok" || meaning == "absent":
		return reply{Type: "ok"}
	case meaning == "fail" || meaning == "not-leader":
		return reply{Type: "fail", Error: text, NotLeader: meaning == "not-leader"}
	case meaning == "info":
		return reply{Type: "info", Error: text}
	}
	return reply{Type: "info", Error: text, Unlisted: "client.go"}
}

// Return the JSON value in a body; else its text, or nothing if it is empty.
func valueOf(content []byte) []byte {
	if json.Valid(content) {
		return content
	}
	if text := strings.TrimSpace(string(content)); text != "" {
		quoted, _ := json.Marshal(text)
		return quoted
	}
	return nil
}

// Return what REPLIES says about a reply; "" if no line matches.
func listedMeaning(f, text string) (listed string) {
	longest := 0
	for _, line := range strings.Split(REPLIES, "\n") {
		meaning, pattern, _ := strings.Cut(strings.TrimSpace(line), " ")
		pattern = strings.TrimSpace(pattern)
		matches, _ := regexp.MatchString("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$", text)
		if matches && len(pattern) > longest && (meaning != "absent" || f == "read") {
			listed, longest = meaning, len(pattern)
		}
	}
	return listed
}

// Return what a reply means with every server; "" if only REPLIES can tell.
func usualMeaning(op operation, status int, content []byte) string {
	isHook, body := string(op.Key) == "null", strings.ToLower(string(content))
	switch {
	case moved[status] || status == 421:
		return "not-leader"
	case status == 401 || status == 405 || status == 415:
		return "fail"
	case op.F == "remove_member" && (status == 202 || strings.Contains(body, "leader") || strings.Contains(body, "false")):
		return "" // perhaps not committed
	case !isHook && strings.Contains(body, "leader"):
		return ""
	// @IF SPEC@
	case !isHook && strings.TrimSpace(body) != "" && !json.Valid(content):
		return ""
	// @ELSE@
	case op.F == "read" && status == 404:
		return "absent"
	case (op.F == "read" || op.F == "get" || op.F == "cas") && !json.Valid(content):
		return ""
	case op.F == "write" && hasUnknownWord(op, body):
		return ""
	// @END@
	case status < 300 && (status != 202 || isHook) && !reportsError.MatchString(strings.Join(strings.Fields(body), "")):
		return "ok"
	}
	return ""
}

// @IF SPEC@
// @ELSE@
var words, fieldNames = regexp.MustCompile(`[a-z]+`), regexp.MustCompile(`"[^"]*"\s*:`)

// Any word but a field's name may be a refusal, as in {"committed": false}.
func hasUnknownWord(op operation, body string) bool {
	known := map[string]bool{}
	for _, word := range words.FindAllString(strings.ToLower(fmt.Sprintf("ok success true null %s %s", op.Key, op.Value)), -1) {
		known[word] = true
	}
	for _, word := range words.FindAllString(fieldNames.ReplaceAllString(body, ""), -1) {
		if !known[word] {
			return true
		}
	}
	return false
}

// @END@
// Send a request, and follow redirects: a follower may name the leader.
func exchange(ctx context.Context, sender *http.Client, method, url, body string, redirects int) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := sender.Do(request)
	if err != nil {
		return nil, err
	}
	if leader, err := response.Location(); err == nil && moved[response.StatusCode] && redirects > 0 {
		response.Body.Close()
		return exchange(ctx, sender, method, leader.String(), body, redirects-1)
	}
	return response, nil
}

func lost(err error) reply {
	if errors.Is(err, syscall.ECONNREFUSED) {
		return reply{Type: "fail", Error: err.Error()}
	}
	return reply{Type: "info", Error: err.Error()}
}

var printing sync.Mutex

func serve(op operation) {
	outcome := answer(op)
	outcome.ID, outcome.Concurrent = op.ID, true // with false, capsize sends one request at a time
	line, err := json.Marshal(outcome)
	if err != nil { // the result is not JSON
		line, _ = json.Marshal(reply{ID: op.ID, Type: "info", Error: err.Error()})
	}
	printing.Lock()
	defer printing.Unlock()
	fmt.Println(string(line))
}

func main() {
	client.Transport = &http.Transport{DisableKeepAlives: true}
	// Go itself would follow some redirects with a GET instead of the PUT.
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	keeping = client
	keeping.Transport = &http.Transport{MaxIdleConnsPerHost: 64}
	timeoutS, err := strconv.ParseFloat(os.Getenv("CAPSIZE_TIMEOUT_S"), 64)
	if err != nil {
		timeoutS = 2
	}
	var running sync.WaitGroup
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		op := operation{TimeoutS: timeoutS} // unless the request has its own
		if err := json.Unmarshal(lines.Bytes(), &op); err != nil {
			panic(err)
		}
		running.Go(func() { serve(op) })
	}
	running.Wait()
}
