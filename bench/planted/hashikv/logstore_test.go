package main

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestAppendWithLostSectorIsDropped(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := newMemDisk()
	store, err := openLogStore(d, nil)
	must(err)
	must(store.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}}))
	synced, err := d.ReadFile(logFile)
	must(err)
	must(store.StoreLogs([]*raft.Log{{Index: 3, Data: make([]byte, 1024)}, {Index: 4}}))
	data, err := d.ReadFile(logFile)
	must(err)
	clear(data[len(synced):512])
	_, err = replaceFile(d, logFile, data)
	must(err)

	store, err = openLogStore(d, nil)
	must(err)
	if store.last != 2 {
		t.Fatalf("the log ends at %d, not at 2", store.last)
	}
}
