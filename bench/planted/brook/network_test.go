package main

import (
	"net"
	"sync/atomic"
	"time"
)

// faults disturbs the connections of one node.
type faults struct {
	cut  atomic.Bool // nothing is sent to or from it
	deaf atomic.Bool // its requests arrive, but the replies are lost
	slow atomic.Bool // replies to it come after the forward timeout
}

type faultyConn struct {
	net.Conn
	from, to *faults
}

func (c faultyConn) Write(p []byte) (int, error) {
	if c.from.cut.Load() || c.to.cut.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func (c faultyConn) Read(p []byte) (int, error) {
	if c.from.slow.Load() {
		time.Sleep(1200 * time.Millisecond)
	}
	n, err := c.Conn.Read(p)
	if c.from.deaf.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}
