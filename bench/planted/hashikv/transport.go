package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// An addressBook says at which address this node reaches each node. It takes
// precedence over the addresses in Raft's configuration.
type addressBook map[string]string

// parseAddressBook reads "id=host:port,id=host:port".
func parseAddressBook(list string) (addressBook, error) {
	book := addressBook{}
	for item := range strings.SplitSeq(list, ",") {
		id, address, _ := strings.Cut(item, "=")
		if _, _, err := net.SplitHostPort(address); err != nil || id == "" {
			return nil, fmt.Errorf("peer %q is not id=host:port", item)
		}
		book[id] = address
	}
	return book, nil
}

func (b addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if address, ok := b[string(id)]; ok {
		return raft.ServerAddress(address), nil
	}
	return "", fmt.Errorf("%s is not among the peers", id)
}

const tunnelAccepted = "HTTP/1.1 101 Switching Protocols\r\n\r\n"

// A tunnel is a raft.StreamLayer on the HTTP port: each of Raft's connections
// begins as a request for /raft.
type tunnel struct {
	address  tunnelAddr
	incoming chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

type tunnelAddr string

func (a tunnelAddr) Network() string { return "tcp" }
func (a tunnelAddr) String() string  { return string(a) }

func newTunnel(address string) *tunnel {
	return &tunnel{address: tunnelAddr(address), incoming: make(chan net.Conn), closed: make(chan struct{})}
}

func (t *tunnel) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", string(address), timeout)
	if err != nil {
		return nil, err
	}
	conn.SetDeadline(time.Now().Add(timeout))
	answer := make([]byte, len(tunnelAccepted))
	if _, err = fmt.Fprintf(conn, "GET /raft HTTP/1.1\r\nHost: %s\r\n\r\n", address); err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	if err == nil && string(answer) != tunnelAccepted {
		err = fmt.Errorf("%s is no hashikv node", address)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	conn.SetDeadline(time.Time{})
	return conn, nil
}

func (t *tunnel) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	io.WriteString(conn, tunnelAccepted) // Raft notices a broken connection itself
	select {
	case t.incoming <- conn:
	case <-t.closed:
		conn.Close()
	}
}

func (t *tunnel) Accept() (net.Conn, error) {
	select {
	case conn := <-t.incoming:
		return conn, nil
	case <-t.closed:
		return nil, net.ErrClosed
	}
}

func (t *tunnel) Addr() net.Addr { return t.address }

func (t *tunnel) Close() error {
	t.once.Do(func() { close(t.closed) })
	return nil
}
