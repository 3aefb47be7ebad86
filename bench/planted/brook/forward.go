package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

const maxIdleLinks = 16

// link carries requests to one peer and its replies back, one JSON line each.
type link struct {
	net.Conn
	addr   string
	reader *bufio.Reader
}

func (l *link) exchange(r request, timeout time.Duration) (answer reply, err error) {
	l.SetDeadline(time.Now().Add(timeout))
	if err = json.NewEncoder(l).Encode(r); err != nil {
		return answer, err
	}
	line, err := l.reader.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &answer)
	}
	return answer, err
}

// serveForwarded is the far end of a link. It returns when the link closes.
func serveForwarded(conn net.Conn, execute func(request) reply) {
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		var r request
		if json.Unmarshal(lines.Bytes(), &r) != nil || json.NewEncoder(conn).Encode(execute(r)) != nil {
			return
		}
	}
}

// forwarder sends each request at most once, over pooled links.
type forwarder struct {
	cfg  config
	mu   sync.Mutex
	idle []*link
}

func (f *forwarder) send(addr string, r request) reply {
	l := f.take(addr)
	if l == nil {
		conn, err := dialPeer(f.cfg.dial, addr, kindForward, f.cfg.forwardTimeout)
		if err != nil {
			return reply{Status: statusUnavailable}
		}
		l = &link{conn, addr, bufio.NewReader(conn)}
	}
	answer, err := l.exchange(r, f.cfg.forwardTimeout)
	if err == nil || (f.cfg.bugs.has(bugCrossedReplies) && errors.Is(err, os.ErrDeadlineExceeded)) {
		f.put(l)
	} else {
		l.Close()
	}
	if err != nil {
		return reply{Status: statusUnknown}
	}
	return answer
}

func (f *forwarder) take(addr string) *link {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, l := range f.idle {
		if l.addr == addr {
			f.idle = slices.Delete(f.idle, i, i+1)
			return l
		}
	}
	return nil
}

func (f *forwarder) put(l *link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.idle = append(f.idle, l)
	if len(f.idle) > maxIdleLinks {
		f.idle[0].Close()
		f.idle = f.idle[1:]
	}
}

func (f *forwarder) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.idle {
		l.Close()
	}
	f.idle = nil
}
