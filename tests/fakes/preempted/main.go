// A driver for tests of preemption: each request calls the library, and the state does so, too.
package main

import (
	"fmt"
	"runtime"
	"sync"

	"driver/library"
	"driver/live"
)

func init() {
	live.Serve(map[string]any{"protocol": 1, "accepts": []string{"preempted"}}, func(live.Boot, *live.Out) live.Node { return node{} })
}
func main() {}

type node struct{}

var own sync.Mutex

func (node) Message(uint64, []byte) {}
func (node) State() string          { return fmt.Sprintf(`{"term":%d}`, library.Read()) }

func (node) Request(f, _, _ string) (string, string) {
	own.Lock()
	own.Unlock()
	switch f {
	case "increment":
		library.Increment()
	case "everything":
		return "ok", fmt.Sprint(library.Everything(200))
	case "collect": // frees what no stack refers to, and moves stacks that have become too large
		for range 3 {
			runtime.GC()
		}
	}
	return "ok", fmt.Sprint(library.Count.Load())
}
