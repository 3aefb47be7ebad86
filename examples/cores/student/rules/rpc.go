package rules

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"6.5840/live"
)

type kind int

const (
	other kind = iota // such as InstallSnapshot, or an RPC whose fields are not understood
	preVote
	vote
	appendEntries
)

// RPC is a request in the words of Figure 2. Its indexes are those of the wire, which may be shifted: see Gossip.
type RPC struct {
	*form
	kind            kind
	method          string
	args            any
	message         live.Cause // the request, if the node received it
	peer            int        // the other node
	term            int        // 0 if unknown
	hasLast         bool
	last            mark // of a vote
	prev, prevTerm  int
	commit          int
	entries         []entry
	saves, promised int  // of the receiver when the request arrived
	newEntry        bool // whether the receiver cannot have known its last entry
}

type entry struct {
	term int
	tag  string // of its command; "" if the Raft made the command itself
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

// form is what the types of an RPC say about it.
type form struct {
	resembles             kind
	request, reply, entry *layout
	replyTerm             *layout
}

type signature struct {
	method      string
	args, reply reflect.Type
}

func (w *Watch) formOf(method string, args, reply any) *form {
	key := signature{method, pointedTo(reflect.TypeOf(args)), pointedTo(reflect.TypeOf(reply))}
	if w.forms[key] == nil {
		w.forms[key] = newForm(key, w.options.Fields)
		w.describe(w.forms[key])
	}
	return w.forms[key]
}

func newForm(s signature, given map[string]string) *form {
	names := plain(s.method + " " + s.args.Name())
	hasEntries := slices.ContainsFunc(membersOf(s.args, "", nil), func(m member) bool { return m.holds == structs })
	grants := slices.ContainsFunc(membersOf(s.reply, "", nil), func(m member) bool {
		return m.holds == boolean && (hasWord(plain(m.name), "grant|vote") || plain(m.name) == plain(given[grantedRole.name]))
	})
	switch {
	case !hasEntries && (grants || hasWord(names, "vote|elect")):
		request := newLayout(s.args, given, termRole, senderRole, lastIndexRole, lastTermRole)
		return &form{vote, request, newLayout(s.reply, given, grantedRole), &layout{}, termOf(s.reply, given)}
	case hasWord(names, "append") || hasEntries && !hasWord(names, "snapshot"):
		request := newLayout(s.args, given, termRole, senderRole, prevIndexRole, prevTermRole, entriesRole, commitRole)
		entry := &layout{}
		if entries, known := request.members[entriesRole]; known {
			entry = newLayout(entries.of.Elem(), given, entryTermRole, entryIndexRole)
		}
		return &form{appendEntries, request, newLayout(s.reply, given, successRole), entry, termOf(s.reply, given)}
	}
	return &form{other, termOf(s.args, given), &layout{}, &layout{}, termOf(s.reply, given)}
}

// termOf returns the layout of a struct that need not have a term, so its only number is not taken for one.
func termOf(t reflect.Type, given map[string]string) *layout {
	term := *termRole
	term.optional = true
	l := newLayout(t, given, &term)
	if found, known := l.members[&term]; known {
		l.members[termRole] = found
	}
	return l
}

// describe tells check.py which fields of an RPC were guessed, and which are missing.
func (w *Watch) describe(f *form) {
	if f.resembles == other || !w.options.Calm {
		return
	}
	rpc := map[kind]string{vote: "RequestVote", appendEntries: "AppendEntries"}[f.resembles]
	for _, l := range []*layout{f.request, f.reply, f.entry} {
		for _, r := range l.guessed {
			tell("guessed", "rpc", rpc, "struct", l.name, "field", r.name, "name", l.members[r].name)
		}
		for _, r := range l.missing {
			candidates := []string{}
			for _, m := range l.candidates(r) {
				candidates = append(candidates, m.name)
			}
			tell("missing", "rpc", rpc, "struct", l.name, "field", r.name, "type", r.holds, "candidates", candidates)
		}
	}
}

// read finds the fields of Figure 2 in a request.
func (w *Watch) read(peer int, method string, args, reply any) *RPC {
	f, request := w.formOf(method, args, reply), reflect.ValueOf(args)
	number := func(of *role) int { return f.request.number(request, of) }
	r := &RPC{form: f, method: method[strings.LastIndex(method, ".")+1:], args: args, peer: peer, term: number(termRole)}
	switch {
	case f.resembles == vote:
		if r.kind = preVote; r.term > 0 && len(f.reply.missing) == 0 && !isPreVote(method, request) {
			r.kind, r.hasLast = vote, len(f.request.missing) == 0
			r.last = mark{Index: number(lastIndexRole), Term: number(lastTermRole)}
		}
	case f.resembles == appendEntries && r.term > 0 && len(f.request.missing)+len(f.reply.missing)+len(f.entry.missing) == 0:
		r.kind, r.prev, r.prevTerm, r.commit = appendEntries, number(prevIndexRole), number(prevTermRole), number(commitRole)
		if entries := f.request.field(request, entriesRole); entries.IsValid() {
			for i := range entries.Len() {
				r.entries = append(r.entries, entry{f.entry.number(entries.Index(i), entryTermRole), tagIn(entries.Index(i), 3)})
			}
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

// agreed returns whether a reply grants the vote or answers success.
func (r *RPC) agreed(reply any) bool {
	var flag reflect.Value
	switch r.kind {
	case vote:
		flag = r.reply.field(reflect.ValueOf(reply), grantedRole)
	case appendEntries:
		flag = r.reply.field(reflect.ValueOf(reply), successRole)
	}
	return flag.IsValid() && flag.Bool()
}

const tagBegin, tagEnd = "cmd#", ";"

// Tag returns the unique beginning of a command. The rules find it in an entry or a saved state, whatever their types.
func Tag(term, number int) string { return fmt.Sprintf("%s%d.%d%s", tagBegin, term, number, tagEnd) }

// ReadTag returns the first tag in a text, and its term; "" and 0 if there is none.
func ReadTag(text string) (tag string, term int) {
	begin := strings.Index(text, tagBegin)
	if begin < 0 {
		return "", 0
	}
	tag = text[begin : begin+strings.Index(text[begin:], tagEnd)+1]
	return tag, leadingNumber(strings.TrimPrefix(tag, tagBegin))
}

func leadingNumber[T string | []byte](text T) (number int) {
	for i := 0; i < len(text) && '0' <= text[i] && text[i] <= '9'; i++ {
		number = 10*number + int(text[i]-'0')
	}
	return number
}

// tagIn returns the tag of the command in an entry.
func tagIn(value reflect.Value, depth int) (tag string) {
	switch value = inside(value); {
	case value.Kind() == reflect.String:
		tag, _ = ReadTag(value.String())
	case value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		tag, _ = ReadTag(string(value.Bytes()))
	case value.Kind() == reflect.Struct && depth > 0:
		for i := 0; i < value.NumField() && tag == ""; i++ {
			tag = tagIn(value.Field(i), depth-1)
		}
	}
	return tag
}

// lowerCase returns a field that gob does not send, as "Type.field"; "" if there is none.
func lowerCase(t reflect.Type, depth int) string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || !isOwn(t) || depth == 0 {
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

// inWords returns the fields of a request or reply; of slices, only their lengths.
func inWords(message any) string {
	var words []string
	for _, m := range membersOf(reflect.TypeOf(message), "", nil) {
		switch value, _ := inside(reflect.ValueOf(message)).FieldByIndexErr(m.path); {
		case value.Kind() == reflect.Slice:
			words = append(words, fmt.Sprintf("len(%s)=%d", m.name, value.Len()))
		case value.IsValid():
			words = append(words, fmt.Sprintf("%s=%.20v", m.name, fmt.Sprint(value)))
		}
	}
	return strings.Join(words, " ")
}
