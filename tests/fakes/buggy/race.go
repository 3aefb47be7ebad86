// A snapshot that shares its map with the state, and an HTTP handler that panics. The argument chooses one.
package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"time"
)

type Store struct{ counts map[string]int }

func (s *Store) Apply(key string) { s.counts[key]++ }

func (s *Store) Snapshot() { json.Marshal(s.counts) }

func (s *Store) ServeHTTP(http.ResponseWriter, *http.Request) { s.Apply("a") }

func main() {
	if os.Args[1] == "panic" {
		http.Get(httptest.NewServer(&Store{}).URL)
		return
	}
	store := &Store{counts: map[string]int{"a": 0}}
	go store.Snapshot()
	time.Sleep(200 * time.Millisecond)
	store.Apply("a")
}
