package main

import (
	"io/fs"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// memDisk is a disk that knows what has been synced, and that can be stalled.
type memDisk struct {
	mu     sync.Mutex
	files  map[string]*memFile
	prefix string        // Create and Sync wait for gate on names that begin with it
	gate   chan struct{} // nil unless stalled
	full   bool          // the next Write stores half of its bytes and fails
}

type memFile struct {
	disk   *memDisk
	name   string
	data   []byte
	synced int
}

func newMemDisk() *memDisk { return &memDisk{files: map[string]*memFile{}} }

func (d *memDisk) stall(prefix string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.prefix, d.gate = prefix, make(chan struct{})
}

func (d *memDisk) failNextWrite() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = true
}

func (d *memDisk) resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gate != nil {
		close(d.gate)
		d.gate = nil
	}
}

func (d *memDisk) wait(f *memFile) {
	d.mu.Lock()
	gate, affected := d.gate, strings.HasPrefix(f.name, d.prefix)
	d.mu.Unlock()
	if gate != nil && affected {
		<-gate
	}
}

// A survival says how many of a file's unsynced bytes outlast a crash.
type survival func(unsynced int) int

func processKill(unsynced int) int { return unsynced }
func powerLoss(int) int            { return 0 }
func tornWrite(unsynced int) int   { return max(0, unsynced-3) }

// afterCrash returns the disk that a restarted node finds.
func (d *memDisk) afterCrash(survives survival) *memDisk {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := newMemDisk()
	for name, f := range d.files {
		size := f.synced + survives(len(f.data)-f.synced)
		next.files[name] = &memFile{disk: next, name: name, data: slices.Clone(f.data[:size]), synced: size}
	}
	return next
}

func (d *memDisk) ReadFile(name string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f, ok := d.files[name]; ok {
		return slices.Clone(f.data), nil
	}
	return nil, fs.ErrNotExist
}

func (d *memDisk) Create(name string) (file, error) {
	f := &memFile{disk: d, name: name}
	d.mu.Lock()
	d.files[name] = f
	d.mu.Unlock()
	d.wait(f)
	return f, nil
}

func (d *memDisk) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.files[from]
	delete(d.files, from)
	d.files[to], f.name = f, to
	return nil
}

func (f *memFile) Write(p []byte) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.disk.full {
		f.disk.full = false
		f.data = append(f.data, p[:len(p)/2]...)
		return len(p) / 2, syscall.ENOSPC
	}
	f.data = append(f.data, p...)
	return len(p), nil
}

func (f *memFile) Sync() error {
	f.disk.wait(f)
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	f.synced = len(f.data)
	return nil
}

func (f *memFile) Close() error { return nil }
