package live

// If hello accepts "preempted", the simulator stops goroutines of the library at its locks, atomic operations and
// channel operations. The host gives each of these sites a number, and makes it call preemptHere if it is armed.

import (
	"encoding/json"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
)

const framesReported = 4

// sites is shared with the code that the host adds.
var sites struct {
	reached uint32
	armed   [1 << 14]bool
}

// preemption waits for a goroutine at one of `count` sites from `first` on, and then holds it.
type preemption struct {
	id, first, count uint64
	resume           chan struct{} // nil until it holds one
}

var (
	preemptions []*preemption
	stopped     int   // goroutines
	observed    *life // the one of this instance
	keep        func()
)

// shareSites tells the host's code where the sites are: the host replaces its body.
// This body only makes the linker keep preemptHere.
//
//go:noinline
func shareSites(table *uint32) { keep = preemptHere }

func (p *preemption) waitsAt(site uint64) bool {
	return p.resume == nil && (site-p.first)%uint64(len(sites.armed)) < p.count
}

func (l *life) arm(id, first, count uint64) {
	observed, preemptions = l, append(preemptions, &preemption{id: id, first: first, count: count})
	markSites()
}

// resume lets a preemption's goroutine go on, or disarms its sites.
func (l *life) resume(id uint64) {
	preemptions = slices.DeleteFunc(preemptions, func(p *preemption) bool {
		if p.id == id && p.resume != nil {
			close(p.resume)
		}
		return p.id == id
	})
	markSites()
}

func markSites() {
	size := uint64(len(sites.armed))
	clear(sites.armed[:])
	for _, p := range preemptions {
		for i := uint64(0); p.resume == nil && i < min(p.count, size); i++ {
			sites.armed[(p.first+i)%size] = true
		}
	}
	shareSites(&sites.reached)
}

// preemptHere blocks the goroutine that reached an armed site.
//
//go:noinline
func preemptHere() {
	site := uint64(sites.reached)
	index := slices.IndexFunc(preemptions, func(p *preemption) bool { return p.waitsAt(site) })
	if index < 0 || observed.looking { // State must see one moment
		return
	}
	p := preemptions[index]
	p.resume = make(chan struct{})
	markSites()
	frames := must(json.Marshal(callers()))
	observed.add(func(to []byte) []byte { return fmt.Appendf(to, `"preempted",%d,%d,%s`, p.id, site, frames) })
	observed.state = "" // it may be half changed, so it is unknown until the goroutine goes on
	stopped++
	<-p.resume
	stopped--
}

// callers returns the innermost frames outside Go's runtime and package sync, as "function file:line".
func callers() (described []string) {
	addresses := make([]uintptr, 16)
	frames := runtime.CallersFrames(addresses[:runtime.Callers(3, addresses)])
	for more := true; more && len(described) < framesReported; {
		var frame runtime.Frame
		frame, more = frames.Next()
		switch pkg, _, _ := strings.Cut(frame.Function, "."); pkg {
		case "runtime", "sync", "sync/atomic", "internal/sync", "internal/runtime/atomic":
		default:
			described = append(described, fmt.Sprintf("%s %s:%d", path.Base(frame.Function), path.Base(frame.File), frame.Line))
		}
	}
	return described
}
