// Client connects capsize to one hashikv node. It reads one JSON request a line
// and prints one answer a line, and never retries.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"strconv"
	"time"
)

type request struct {
	ID    json.RawMessage `json:"id"`
	F     string          `json:"f"`
	Key   json.RawMessage `json:"key"`
	Value json.RawMessage `json:"value"`
}

type answer struct {
	ID     json.RawMessage `json:"id"`
	Type   string          `json:"type"`
	Result any             `json:"result"`
	Error  string          `json:"error,omitempty"`
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: client HOST:PORT")
	}
	seconds, err := strconv.ParseFloat(os.Getenv("CAPSIZE_TIMEOUT_S"), 64)
	if err != nil {
		seconds = 5
	}
	// Give up a little before capsize does.
	s := newServer(os.Args[1], time.Duration(0.9*seconds*float64(time.Second)))

	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var req request
		if err := in.Decode(&req); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		a := answer{ID: req.ID, Type: "ok"}
		if a.Result, err = s.perform(req); err != nil {
			a = answer{ID: req.ID, Type: "info", Error: err.Error()}
			if errors.Is(err, errNoEffect) {
				a.Type = "fail"
			}
		}
		if err := out.Encode(a); err != nil {
			log.Fatal(err)
		}
	}
}
