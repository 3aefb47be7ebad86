package main

import "slices"

// retention is how many messages a stream keeps.
const retention = 16

type message struct {
	Seq     uint64 `json:"seq"`
	Subject string `json:"subject"`
	Data    string `json:"data"`
	ID      string `json:"id,omitempty"`
}

// stream holds numbered messages and the positions of the groups that read them.
type stream struct {
	Last     uint64
	Messages []message
	Cursors  map[string]uint64
}

// refuse returns the answer to an append that must not be stored.
func (s *stream) refuse(id string, expect *uint64) (reply, bool) {
	for _, m := range s.Messages {
		if id != "" && m.ID == id {
			return reply{Status: statusDuplicate, Seq: m.Seq}, true
		}
	}
	if expect != nil && *expect != s.Last {
		return reply{Status: statusConflict, Seq: s.Last}, true
	}
	return reply{}, false
}

func (s *stream) append(r request) reply {
	s.Last++
	s.Messages = append(s.Messages, message{s.Last, r.Subject, r.Data, r.ID})
	if len(s.Messages) > retention {
		s.Messages = s.Messages[1:]
	}
	return reply{Status: statusOK, Seq: s.Last}
}

func (s *stream) latest(subject string) reply {
	for _, m := range slices.Backward(s.Messages) {
		if m.Subject == subject {
			return reply{Status: statusOK, Seq: m.Seq, Messages: []message{m}}
		}
	}
	return reply{Status: statusNotFound}
}

func (s *stream) query(r request) reply {
	switch r.Op {
	case opLatest:
		return s.latest(r.Subject)
	case opCursor:
		return reply{Status: statusOK, Seq: s.Cursors[r.Group]}
	}
	return reply{Status: statusOK, Seq: s.Last, Messages: slices.Clone(s.Messages)}
}

func (s *stream) purge(subject string) reply {
	before := len(s.Messages)
	s.Messages = slices.DeleteFunc(s.Messages, func(m message) bool {
		return subject == "" || m.Subject == subject
	})
	return reply{Status: statusOK, Purged: before - len(s.Messages)}
}

func (s *stream) commit(group string, seq uint64) reply {
	s.Cursors[group] = max(s.Cursors[group], seq)
	return reply{Status: statusOK, Seq: s.Cursors[group]}
}
