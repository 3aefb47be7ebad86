package rules

import (
	"cmp"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
)

const (
	framesShown = 3
	placesShown = 7
)

// waits has Go's words for what a goroutine does, and ours; the likely cause of a deadlock comes first.
var waits = [][2]string{
	{"labrpc", "waits for an RPC"},
	{"chan send", "sends on a channel"},
	{"chan receive", "reads a channel"},
	{"sync.Mutex", "waits for a lock"},
	{"sync.RWMutex", "waits for a lock"},
	{"select", "waits in a select"},
	{"sync.Cond", "waits for a condition"},
	{"sleep", "sleeps"},
	{"", "waits"},
}

type place struct {
	wait   int // in `waits`
	frames string
}

// goroutines returns a line for each place in the Raft where goroutines wait.
func goroutines() string {
	dump := make([]byte, 4<<20)
	counts, places := map[place]int{}, []place{}
	for _, stack := range strings.Split(string(dump[:runtime.Stack(dump, true)]), "\n\n") {
		if at := placeOf(stack); at.frames != "" {
			if counts[at]++; counts[at] == 1 {
				places = append(places, at)
			}
		}
	}
	slices.SortStableFunc(places, func(a, b place) int { return cmp.Compare(a.wait, b.wait) })
	var lines []string
	for _, at := range places[:min(len(places), placesShown)] {
		lines = append(lines, fmt.Sprintf("  %3d× %s: %s", counts[at], waits[at.wait][1], at.frames))
	}
	return cmp.Or(strings.Join(lines, "\n"), "  none is left")
}

// placeOf reads one goroutine of Go's dump: a head, then two lines for each frame.
func placeOf(stack string) place {
	lines, frames := strings.Split(stack, "\n"), []string{}
	state := lines[0]
	for i := 1; i+1 < len(lines); i += 2 {
		if strings.HasPrefix(lines[i], "6.5840/labrpc.") {
			state = "labrpc"
		}
		if function, own := strings.CutPrefix(lines[i], "6.5840/raft."); own && len(frames) < framesShown {
			function = strings.TrimPrefix(function[:strings.LastIndex(function, "(")], "(*Raft).")
			file, _, _ := strings.Cut(strings.TrimSpace(lines[i+1]), " +0x")
			frames = append(frames, fmt.Sprintf("%s (%s)", function, path.Base(file)))
		}
	}
	wait := slices.IndexFunc(waits, func(words [2]string) bool { return strings.Contains(state, words[0]) })
	return place{wait, strings.Join(frames, " ← ")}
}
