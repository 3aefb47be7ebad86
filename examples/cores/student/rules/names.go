package rules

// Finds the fields of Figure 2 in a student's structs: by `--field`, by a usual name, by the words in a name, or as the
// only field of its type that is left. Case and underscores do not matter.

import (
	"reflect"
	"slices"
	"strings"
)

// role is a field of Figure 2.
type role struct {
	name     string // as `--field` takes it
	holds    string // its type: a result of typeOf
	usual    string // names, with spaces
	words    string // a name needs one word of each group: "prev|pre term"
	unlike   string // a name must have none of these words
	optional bool   // no rule reads it; it only must not be taken for another
}

const (
	integer = "int"
	boolean = "bool"
	structs = "slice of structs"
	indexes = "index|idx|pos"
	refusal = "reject|refus|den|fail|conflict|stale|outdate|expire|mismatch|err|need"
)

var (
	termRole = &role{name: "Term", holds: integer, usual: "Term CurrentTerm CurTerm CandidateTerm LeaderTerm",
		words: "term|epoch", unlike: "last|pre|log|includ|snap|conflict|commit|xterm|" + indexes}
	senderRole = &role{name: "Id", holds: integer, usual: "LeaderId CandidateId Id From Me",
		words: "id|leader|candidate|server|peer|from|sender", unlike: "term|commit|log|pre|last", optional: true}
	lastIndexRole = &role{name: "LastLogIndex", holds: integer, usual: "LastLogIndex LastLogIdx LastIndex",
		words: "last|log " + indexes, unlike: "includ|snap|commit|appl"}
	lastTermRole = &role{name: "LastLogTerm", holds: integer, usual: "LastLogTerm LastTerm",
		words: "last|log term|epoch", unlike: "includ|snap|commit|appl"}
	grantedRole = &role{name: "VoteGranted", holds: boolean, usual: "VoteGranted Granted",
		words: "grant|vote|agree|accept|succe|ok", unlike: refusal}
	prevIndexRole = &role{name: "PrevLogIndex", holds: integer, usual: "PrevLogIndex PrevLogIdx PreLogIndex PrevIndex",
		words: "pre " + indexes, unlike: "commit|next"}
	prevTermRole = &role{name: "PrevLogTerm", holds: integer, usual: "PrevLogTerm PreLogTerm PrevTerm",
		words: "pre term|epoch"}
	entriesRole = &role{name: "Entries", holds: structs, usual: "Entries LogEntries Logs Log", words: "entr|log"}
	commitRole  = &role{name: "LeaderCommit", holds: integer, usual: "LeaderCommit LeaderCommitIndex CommitIndex",
		words: "commit", unlike: "term"}
	successRole = &role{name: "Success", holds: boolean, usual: "Success",
		words: "succ|accept|ok|agree", unlike: refusal}
	entryTermRole  = &role{name: "Entry.Term", holds: integer, usual: "Term", words: "term|epoch", unlike: indexes}
	entryIndexRole = &role{name: "Entry.Index", holds: integer, usual: "Index", words: indexes + "|id", optional: true}
)

// member is a field of a student's struct, perhaps inside another: "Prev.Index".
type member struct {
	name  string
	holds string
	path  []int
	of    reflect.Type
}

// layout says which member of a struct has which role.
type layout struct {
	name    string
	members map[*role]member
	guessed []*role
	missing []*role
	left    []member
}

// newLayout assigns the roles. `given` has the names of `--field`.
func newLayout(t reflect.Type, given map[string]string, roles ...*role) *layout {
	l := &layout{name: pointedTo(t).Name(), members: map[*role]member{}, left: membersOf(t, "", nil)}
	open := slices.Clone(roles)
	assign := func(guess bool, fits func(*role, string) bool) {
		for _, r := range slices.Clone(open) {
			fitting := slices.DeleteFunc(l.candidates(r), func(m member) bool { return !fits(r, plain(m.name)) })
			if len(fitting) != 1 {
				continue
			}
			l.members[r] = fitting[0]
			l.left = slices.DeleteFunc(l.left, func(m member) bool { return m.name == fitting[0].name })
			open = slices.DeleteFunc(open, func(other *role) bool { return other == r })
			if guess && !r.optional {
				l.guessed = append(l.guessed, r)
			}
		}
	}
	assign(false, func(r *role, name string) bool { return name == plain(given[r.name]) })
	assign(false, func(r *role, name string) bool { return name == plain(r.name) })
	assign(false, func(r *role, name string) bool { return slices.Contains(strings.Fields(plain(r.usual)), name) })
	assign(true, func(r *role, name string) bool {
		lacks := func(group string) bool { return !hasWord(name, group) }
		return !slices.ContainsFunc(strings.Fields(r.words), lacks) && !hasWord(name, r.unlike)
	})
	open = slices.DeleteFunc(open, func(r *role) bool { return r.optional })
	assign(true, func(r *role, name string) bool {
		rival := func(other *role) bool { return other != r && other.holds == r.holds }
		return len(l.candidates(r)) == 1 && !slices.ContainsFunc(open, rival) && !hasWord(name, r.unlike)
	})
	l.missing = open
	return l
}

// candidates returns the members without a role that have the type for this one, in the order of the struct.
func (l *layout) candidates(r *role) []member {
	return slices.DeleteFunc(slices.Clone(l.left), func(m member) bool { return m.holds != r.holds })
}

// field returns the member with a role; an invalid value if there is none.
func (l *layout) field(of reflect.Value, r *role) reflect.Value {
	m, known := l.members[r]
	if of = inside(of); !known || !of.IsValid() {
		return reflect.Value{}
	}
	value, _ := of.FieldByIndexErr(m.path)
	return value
}

// number returns the member with a role; 0 if there is none.
func (l *layout) number(of reflect.Value, r *role) int {
	switch value := l.field(of, r); {
	case value.CanInt():
		return int(value.Int())
	case value.CanUint():
		return int(value.Uint())
	}
	return 0
}

func membersOf(t reflect.Type, prefix string, path []int) (members []member) {
	if t = pointedTo(t); t.Kind() != reflect.Struct || len(path) > 2 {
		return nil
	}
	for i := range t.NumField() {
		field, at := t.Field(i), append(slices.Clone(path), i)
		switch {
		case pointedTo(field.Type).Kind() != reflect.Struct:
			members = append(members, member{prefix + field.Name, typeOf(field.Type), at, field.Type})
		case field.Anonymous:
			members = append(members, membersOf(field.Type, prefix, at)...)
		case field.IsExported() && isOwn(field.Type):
			members = append(members, membersOf(field.Type, prefix+field.Name+".", at)...)
		}
	}
	return members
}

func typeOf(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case zero.CanInt() || zero.CanUint():
		return integer
	case t.Kind() == reflect.Slice && pointedTo(t.Elem()).Kind() == reflect.Struct:
		return structs
	}
	return t.Kind().String()
}

func plain(name string) string {
	return strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(name, "_", ""), ".", ""))
}

func hasWord(name, words string) bool {
	return words != "" && slices.ContainsFunc(strings.Split(words, "|"), func(word string) bool { return strings.Contains(name, word) })
}

// isOwn returns whether the student declared a type.
func isOwn(t reflect.Type) bool { return strings.HasPrefix(pointedTo(t).PkgPath(), "6.5840/") }

func pointedTo(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

func inside(value reflect.Value) reflect.Value {
	for value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	return value
}
