package rules

import (
	"reflect"
	"strings"
)

type kind int

const (
	other kind = iota // such as InstallSnapshot, or an RPC whose fields have unknown names
	preVote
	vote
	appendEntries
)

// RPC is a request in the words of Figure 2. Its indexes are those of the wire, which may be shifted: see Gossip.
type RPC struct {
	kind              kind
	peer              int // the other node
	term              int // 0 if unknown
	hasLast           bool
	last              mark // of a vote
	prev, prevTerm    int
	commit            int
	entries           []entry
	saves, promised   int  // of the receiver when the request arrived
	newTerm, newEntry bool // whether the receiver cannot have known its term, or its last entry
}

type entry struct {
	term    int
	command string
}

// end returns the index of the last entry.
func (r *RPC) end() int { return r.prev + len(r.entries) }

// shows returns whether the sender of an AppendEntries must have this entry: it has one of that term there, or later.
func (r *RPC) shows(index, term int) bool {
	if index <= r.prev {
		return r.prevTerm == term
	}
	return index <= r.end() && r.entries[index-r.prev-1].term == term
}

// read finds the fields of Figure 2 in a request, whatever its types are called.
func read(peer int, method string, args, reply any) *RPC {
	request, answer := reflect.ValueOf(args), reflect.ValueOf(reply)
	r := &RPC{peer: peer}
	r.term, _ = number(request, termNames)
	prev, hasPrev := number(request, prevLogIndexNames)
	entries := field(request, entriesNames)
	switch {
	case field(answer, voteGrantedNames).Kind() == reflect.Bool:
		if r.kind = preVote; r.term > 0 && !isPreVote(method, request) {
			index, hasIndex := number(request, lastLogIndexNames)
			term, hasTerm := number(request, lastLogTermNames)
			r.kind, r.last, r.hasLast = vote, mark{Index: index, Term: term}, hasIndex && hasTerm
		}
	case r.term > 0 && hasPrev && entries.Kind() == reflect.Slice && field(answer, successNames).Kind() == reflect.Bool:
		r.kind, r.prev = appendEntries, prev
		r.commit, _ = number(request, leaderCommitNames)
		r.prevTerm, _ = number(request, prevLogTermNames)
		for i := range entries.Len() {
			term, known := number(entries.Index(i), entryTermNames)
			if !known {
				return &RPC{peer: peer, term: r.term}
			}
			command := ""
			if value := inside(field(entries.Index(i), entryCommandNames)); value.Kind() == reflect.String {
				command = value.String()
			}
			r.entries = append(r.entries, entry{term, command})
		}
	}
	return r
}

// isPreVote returns whether a request for a vote may be only a poll, which binds nobody: by its name, or by any flag.
func isPreVote(method string, request reflect.Value) bool {
	request = inside(request)
	for i := range request.NumField() {
		if flag := request.Field(i); flag.Kind() == reflect.Bool && flag.Bool() {
			return true
		}
	}
	return strings.Contains(strings.ToLower(method), "pre")
}

// agreed returns whether a reply grants the vote or confirms the entries.
func (r *RPC) agreed(reply any) bool {
	names := voteGrantedNames
	if r.kind == appendEntries {
		names = successNames
	}
	return r.kind != other && field(reflect.ValueOf(reply), names).Bool()
}

// lowerCase returns a field that gob does not send, as "Type.field"; "" if there is none.
func lowerCase(t reflect.Type, depth int) string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || !strings.HasPrefix(t.PkgPath(), "6.5840/") || depth == 0 {
		return ""
	}
	for i := range t.NumField() {
		if !t.Field(i).IsExported() {
			return t.Name() + "." + t.Field(i).Name
		}
		if name := lowerCase(t.Field(i).Type, depth-1); name != "" {
			return name
		}
	}
	return ""
}

type lookUp struct {
	in    reflect.Type
	names *string
}

var places = map[lookUp][]int{}

// field returns the field of a struct that has one of these names; an invalid value if there is none.
func field(of reflect.Value, names []string) reflect.Value {
	if of = inside(of); of.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	key := lookUp{of.Type(), &names[0]}
	place, known := places[key]
	if !known {
		for _, name := range names {
			same := func(its string) bool { return strings.EqualFold(strings.ReplaceAll(its, "_", ""), name) }
			if found, ok := of.Type().FieldByNameFunc(same); ok && place == nil {
				place = found.Index
			}
		}
		places[key] = place
	}
	if place == nil {
		return reflect.Value{}
	}
	value, _ := of.FieldByIndexErr(place)
	return value
}

func number(of reflect.Value, names []string) (int, bool) {
	switch value := field(of, names); {
	case value.CanInt():
		return int(value.Int()), true
	case value.CanUint():
		return int(value.Uint()), true
	}
	return 0, false
}

func inside(value reflect.Value) reflect.Value {
	for value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	return value
}
