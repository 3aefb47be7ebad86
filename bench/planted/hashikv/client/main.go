// Client connects capsize to one hashikv node. It reads one JSON request a line
// and prints one answer a line, concurrently, and never retries.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"time"
)

type request struct {
	ID       json.RawMessage `json:"id"`
	F        string          `json:"f"`
	Key      json.RawMessage `json:"key"`
	Value    json.RawMessage `json:"value"`
	TimeoutS float64         `json:"timeout_s"`
}

type answer struct {
	ID         json.RawMessage `json:"id"`
	Type       string          `json:"type"`
	Result     any             `json:"result"`
	Error      string          `json:"error,omitempty"`
	Concurrent bool            `json:"concurrent"`
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: client HOST:PORT")
	}
	seconds, err := strconv.ParseFloat(os.Getenv("CAPSIZE_TIMEOUT_S"), 64)
	if err != nil {
		seconds = 5
	}
	var printing sync.Mutex
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		req := request{TimeoutS: seconds}
		if err := in.Decode(&req); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		go func() {
			a := serve(req)
			a.ID, a.Concurrent = req.ID, true
			printing.Lock()
			defer printing.Unlock()
			if err := out.Encode(a); err != nil {
				log.Fatal(err)
			}
		}()
	}
}

func serve(req request) answer {
	// Give up a little before capsize does.
	s := newServer(os.Args[1], time.Duration(0.9*req.TimeoutS*float64(time.Second)))
	result, err := s.perform(req)
	switch {
	case err == nil:
		return answer{Type: "ok", Result: result}
	case errors.Is(err, errNoEffect):
		return answer{Type: "fail", Error: err.Error()}
	}
	return answer{Type: "info", Error: err.Error()}
}
