package main

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// The first byte of a connection between peers says what it carries.
const (
	kindRaft    = 'R'
	kindForward = 'F'
)

// peerPort shares one listener between Raft and forwarded requests.
type peerPort struct {
	listener  net.Listener
	advertise net.Addr
	dial      dialFunc
	raftConns chan net.Conn
	ctx       context.Context
	cancel    context.CancelFunc
}

func listenForPeers(cfg config) (*peerPort, error) {
	advertise, err := net.ResolveTCPAddr("tcp", cfg.advertise)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", cfg.raftAddr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	return &peerPort{listener, advertise, cfg.dial, make(chan net.Conn), ctx, cancel}, nil
}

func (p *peerPort) serve(execute func(request) reply) {
	for p.ctx.Err() == nil {
		conn, err := p.listener.Accept()
		if err != nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		go p.route(conn, execute)
	}
}

func (p *peerPort) route(conn net.Conn, execute func(request) reply) {
	var kind [1]byte
	conn.SetReadDeadline(time.Now().Add(time.Minute))
	_, err := io.ReadFull(conn, kind[:])
	conn.SetReadDeadline(time.Time{})
	switch {
	case err == nil && kind[0] == kindForward:
		serveForwarded(conn, execute)
	case err == nil && kind[0] == kindRaft:
		select {
		case p.raftConns <- conn:
			return
		case <-p.ctx.Done():
		}
	}
	conn.Close()
}

func (p *peerPort) Accept() (net.Conn, error) {
	select {
	case conn := <-p.raftConns:
		return conn, nil
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (p *peerPort) Addr() net.Addr { return p.advertise }

func (p *peerPort) Close() error {
	p.cancel()
	return p.listener.Close()
}

func (p *peerPort) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return dialPeer(p.dial, string(addr), kindRaft, timeout)
}

func dialPeer(dial dialFunc, addr string, kind byte, timeout time.Duration) (net.Conn, error) {
	conn, err := dial("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write([]byte{kind}); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
