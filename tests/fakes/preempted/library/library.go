// Package library has a race, and one of each operation at which a goroutine can be preempted.
package library

import (
	"sync"
	"sync/atomic"
)

var Count atomic.Int64

// Increment loses an update if it is preempted between its two operations.
//
//go:noinline
func Increment() {
	old := Count.Load()
	Count.Store(old + 1)
}

//go:noinline
func Read() int64 { return Count.Load() }

// grow leaves a large stack, which the next collection moves.
func grow(depth int) int {
	var padding [128]int
	if padding[depth%128] = depth; depth > 0 {
		return grow(depth-1) + padding[(depth+1)%128]
	}
	return 0
}

// Everything returns 21. The operations' arguments point into its stack and to objects without other references.
func Everything(depth int) int {
	var (
		lock    sync.Mutex
		shared  sync.RWMutex
		number  atomic.Int32
		pointer atomic.Pointer[int]
		value   atomic.Value
	)
	boxes, never := make(chan *int, 2), make(chan int)
	box := func(n int) *int { grow(depth); return &n }
	grow(depth)
	lock.Lock()
	grow(depth)
	shared.RLock()
	number.Add(int32(*box(1)))
	pointer.Store(box(2))
	value.Store(box(3))
	boxes <- box(4)
	boxes <- box(5)
	sum := *box(6)
	sum += *<-boxes
	grow(depth)
	select {
	case got := <-boxes:
		sum += *got
	case <-never:
	}
	close(boxes)
	lock.Unlock()
	shared.RUnlock()
	return sum + int(number.Load()) + *pointer.Load() + *value.Load().(*int)
}
