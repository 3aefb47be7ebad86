package main

import (
	"encoding/json"
	"io"
	"slices"

	"example/inventory/api"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Command is one entry of the Raft log.
type Command struct {
	Kind        string
	Item        string
	Count       uint32
	Reservation uint64
}

// Reservation holds pieces that are no longer in stock. Its id is the index of the entry that made it.
type Reservation struct {
	ID    uint64
	Item  string
	Count uint32
}

// Inventory is the replicated state machine. The library calls its methods from one goroutine.
type Inventory struct {
	Stock        map[string]uint64 `json:"stock"`
	Reservations []Reservation     `json:"reservations"`
}

// Apply runs a committed command, and returns the reply or the error for the client.
func (v *Inventory) Apply(entry *raft.Log) any {
	var command Command
	check(json.Unmarshal(entry.Data, &command))
	switch command.Kind {
	case "restock":
		v.Stock[command.Item] += uint64(command.Count)
	case "reserve":
		if v.Stock[command.Item] < uint64(command.Count) {
			return status.Error(codes.OutOfRange, "too few in stock")
		}
		v.Stock[command.Item] -= uint64(command.Count)
		v.Reservations = append(v.Reservations, Reservation{entry.Index, command.Item, command.Count})
		return &api.Reservation{ReservationId: entry.Index, Count: command.Count}
	case "cancel":
		index := slices.IndexFunc(v.Reservations, func(each Reservation) bool { return each.ID == command.Reservation })
		if index < 0 {
			return status.Error(codes.NotFound, "no such reservation")
		}
		cancelled := v.Reservations[index]
		v.Reservations = slices.Delete(v.Reservations, index, index+1)
		v.Stock[cancelled.Item] += uint64(cancelled.Count)
		return v.item(cancelled.Item)
	}
	return v.item(command.Item)
}

func (v *Inventory) item(name string) *api.Item {
	item := &api.Item{Name: name, InStock: v.Stock[name]}
	for _, each := range v.Reservations {
		if each.Item == name {
			item.Reservations = append(item.Reservations, &api.Reservation{ReservationId: each.ID, Count: each.Count})
		}
	}
	return item
}

// Snapshot copies the whole state.
func (v *Inventory) Snapshot() (raft.FSMSnapshot, error) {
	content, err := json.Marshal(v)
	return snapshot(content), err
}

// Restore replaces the whole state by that of a snapshot.
func (v *Inventory) Restore(source io.ReadCloser) error {
	defer source.Close()
	*v = Inventory{}
	return json.NewDecoder(source).Decode(v)
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}
