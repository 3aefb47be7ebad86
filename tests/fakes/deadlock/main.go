// A store on one node that takes its lock twice after some writes. Like many servers, it catches SIGQUIT.
package main

import (
	"encoding/json"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

var (
	lock   sync.Mutex
	values = map[any]any{}
	writes int
)

func compactJournal() {
	lock.Lock()
	defer lock.Unlock()
	writes = 0
}

func execute(op map[string]any) map[string]any {
	lock.Lock()
	defer lock.Unlock()
	answer := map[string]any{"id": op["id"], "type": "ok"}
	if op["f"] == "read" {
		answer["result"] = values[op["key"]]
		return answer
	}
	values[op["key"]] = op["value"]
	if writes++; writes > 10 {
		compactJournal()
	}
	return answer
}

func serve(connection net.Conn) {
	requests := json.NewDecoder(connection)
	for {
		var op map[string]any
		if requests.Decode(&op) != nil {
			return
		}
		json.NewEncoder(connection).Encode(execute(op))
	}
}

func main() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGQUIT)
	listener, err := net.Listen("tcp", os.Args[1])
	for err == nil {
		var connection net.Conn
		if connection, err = listener.Accept(); err == nil {
			go serve(connection)
		}
	}
	panic(err)
}
