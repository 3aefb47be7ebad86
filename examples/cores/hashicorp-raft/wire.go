package main

// Messages and entries as bytes. The library's own format, msgpack, is slower, and time limits a hunt.

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
)

// coder writes the fields of values, or reads them.
type coder struct {
	data  []byte
	reads bool
}

func pack(values ...any) []byte {
	c := coder{data: make([]byte, 0, 96)}
	c.code(values...)
	return c.data
}

// unpack returns what follows the values.
func unpack(data []byte, values ...any) []byte {
	c := coder{data, true}
	c.code(values...)
	return c.data
}

func number[T ~uint8 | ~int | ~int64 | ~uint64](c *coder, value *T) {
	if c.reads {
		read, size := binary.Uvarint(c.data)
		*value, c.data = T(read), c.data[size:]
	} else {
		c.data = binary.AppendUvarint(c.data, uint64(*value))
	}
}

func (c *coder) code(values ...any) {
	for _, value := range values {
		switch v := value.(type) {
		case *uint64:
			number(c, v)
		case *bool:
			var bit uint8
			if *v {
				bit = 1
			}
			number(c, &bit)
			*v = bit == 1
		case *[]byte:
			size := len(*v)
			if number(c, &size); !c.reads {
				c.data = append(c.data, *v...)
			} else if *v = nil; size > 0 {
				*v, c.data = c.data[:size:size], c.data[size:]
			}
		case *raft.RPCHeader:
			number(c, &v.ProtocolVersion)
			c.code(&v.ID, &v.Addr)
		case *raft.Log:
			number(c, &v.Type)
			c.code(&v.Index, &v.Term, &v.Data, &v.Extensions)
		case *raft.AppendEntriesRequest:
			c.code(&v.RPCHeader, &v.Term, &v.Leader, &v.PrevLogEntry, &v.PrevLogTerm, &v.LeaderCommitIndex)
			count := len(v.Entries)
			number(c, &count)
			for i := range count {
				if c.reads {
					v.Entries = append(v.Entries, &raft.Log{})
				}
				c.code(v.Entries[i])
			}
		case *raft.AppendEntriesResponse:
			c.code(&v.RPCHeader, &v.Term, &v.LastLog, &v.Success, &v.NoRetryBackoff)
		case *raft.RequestVoteRequest:
			c.code(&v.RPCHeader, &v.Term, &v.Candidate, &v.LastLogIndex, &v.LastLogTerm, &v.LeadershipTransfer)
		case *raft.RequestVoteResponse:
			c.code(&v.RPCHeader, &v.Term, &v.Peers, &v.Granted)
		case *raft.RequestPreVoteRequest:
			c.code(&v.RPCHeader, &v.Term, &v.LastLogIndex, &v.LastLogTerm)
		case *raft.RequestPreVoteResponse:
			c.code(&v.RPCHeader, &v.Term, &v.Granted)
		case *raft.InstallSnapshotRequest:
			number(c, &v.SnapshotVersion)
			number(c, &v.Size)
			c.code(&v.RPCHeader, &v.Term, &v.Leader, &v.LastLogIndex, &v.LastLogTerm, &v.Peers, &v.Configuration, &v.ConfigurationIndex)
		case *raft.InstallSnapshotResponse:
			c.code(&v.RPCHeader, &v.Term, &v.Success)
		case *raft.TimeoutNowRequest:
			c.code(&v.RPCHeader)
		case *raft.TimeoutNowResponse:
			c.code(&v.RPCHeader)
		default:
			panic(fmt.Sprintf("no format for %T", value))
		}
	}
}
