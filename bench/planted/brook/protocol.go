package main

const (
	opAppend = "append"
	opRead   = "read"
	opLatest = "latest"
	opPurge  = "purge"
	opCommit = "commit"
	opCursor = "cursor"
	opDelete = "delete"
)

const (
	statusOK          = "ok"
	statusDuplicate   = "duplicate"
	statusConflict    = "conflict"
	statusNotFound    = "not_found"
	statusOutOfRange  = "out_of_range"
	statusInvalid     = "invalid"
	statusUnavailable = "unavailable" // had no effect, and never will
	statusUnknown     = "unknown"     // may take effect, now or later
)

// request is one client operation on one stream.
type request struct {
	Op      string  `json:"op"`
	Stream  string  `json:"stream"`
	Subject string  `json:"subject,omitempty"`
	Data    string  `json:"data,omitempty"`
	ID      string  `json:"id,omitempty"`
	Expect  *uint64 `json:"expect,omitempty"`
	Group   string  `json:"group,omitempty"`
	Seq     uint64  `json:"seq,omitempty"`
}

type reply struct {
	Status   string    `json:"status"`
	Seq      uint64    `json:"seq"`
	Purged   int       `json:"purged,omitempty"`
	Messages []message `json:"messages,omitempty"`
}

func (r request) readOnly() bool {
	return r.Op == opRead || r.Op == opLatest || r.Op == opCursor
}

func (r request) valid() bool {
	switch r.Op {
	case opAppend, opLatest:
		return r.Subject != ""
	case opCommit, opCursor:
		return r.Group != ""
	}
	return r.Op == opRead || r.Op == opPurge || r.Op == opDelete
}
