// Package labrpc stands in for the course's package of this name. Calls travel over capsize's simulated network.
package labrpc

// ClientEnd reaches one peer.
type ClientEnd struct {
	Send func(method string, args, reply any) bool
}

// Call runs a method such as "Raft.RequestVote" on the peer. It returns false if no reply came in time.
func (e *ClientEnd) Call(method string, args, reply any) bool { return e.Send(method, args, reply) }
