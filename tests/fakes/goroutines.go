// A driver for tests of the host: each request names something that a library may do.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand"
	"os"
	"os/signal"
	"time"

	"driver/live"
)

func init() { live.Serve(map[string]any{"protocol": 1, "name": "fake"}, boot) }
func main() {}

type node struct {
	out  *live.Out
	disk map[string][]byte
}

var requests, spins int

var started = func() time.Time { // a package that sleeps while it starts
	time.Sleep(2 * time.Second)
	return time.Now()
}()

func boot(b live.Boot, out *live.Out) live.Node { return &node{out, b.Disk} }
func (n *node) Message(uint64, []byte)          {}
func (n *node) State() string                   { return "" }

func (n *node) Request(f, _, _ string) (string, string) {
	requests++
	var result any
	switch f {
	case "sleep":
		began := time.Now()
		time.Sleep(50 * time.Millisecond)
		result = time.Since(began).Milliseconds()
	case "draw":
		order := []int{requests, rand.Int()}
		for key := range map[int]bool{1: true, 2: true, 3: true, 4: true, 5: true} {
			order = append(order, key)
		}
		result = order
	case "save":
		n.out.Send(2, nil, "before")
		file, _ := os.Create("/log")
		file.WriteString("durable")
		file.Sync()
		file.WriteString(" or not")
		n.out.Send(2, nil, "after")
	case "load":
		content, err := os.ReadFile("/log")
		result = []any{string(content), errors.Is(err, fs.ErrNotExist), string(n.disk["a"])}
	case "write":
		n.out.Write(map[string][]byte{"a": []byte("1")})
		result = n.out.Sync() == nil
	case "files":
		result = files()
	case "uptime":
		result = time.Since(started).Milliseconds()
	case "signals":
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, os.Interrupt)
		time.Sleep(time.Millisecond)
		signal.Stop(signals)
		result = len(signals)
	case "temporary":
		_, err := os.CreateTemp("", "file")
		_, other := os.MkdirTemp("", "folder")
		entries, _ := os.ReadDir(os.TempDir())
		result = fmt.Sprint(err, other, len(entries))
	case "sweep":
		result = sweep()
	case "panic":
		fmt.Println("noise")
		panic("broken")
	case "exit":
		os.Exit(0)
	case "spin":
		spin()
	}
	text, _ := json.Marshal(result)
	return "ok", string(text)
}

//go:noinline
func spin() {
	for {
		spins++
	}
}

// sweep deletes each file of a large folder as soon as it is listed, and returns how many are left.
func sweep() int {
	os.Mkdir("many", 0o755)
	for number := range 600 {
		os.WriteFile(fmt.Sprint("many/a-long-name-of-a-file-", number), nil, 0o644)
	}
	folder, _ := os.Open("many")
	for names, err := folder.Readdirnames(1); err == nil; names, err = folder.Readdirnames(1) {
		os.Remove("many/" + names[0])
	}
	left, _ := os.ReadDir("many")
	return len(left)
}

// files returns the result of each call.
func files() (results []string) {
	note := func(what ...any) { results = append(results, fmt.Sprint(what...)) }
	read := func(path string) {
		content, err := os.ReadFile(path)
		note(fmt.Sprintf("%q ", content), err)
	}
	note(os.MkdirAll("a/b", 0o755), os.WriteFile("a/b/one", []byte("hello"), 0o644))
	file, _ := os.OpenFile("a/b/one", os.O_RDWR|os.O_APPEND, 0)
	file.WriteString(" world")
	file.Seek(-5, io.SeekEnd)
	rest, _ := io.ReadAll(file)
	note(string(rest), file.Truncate(4), file.Truncate(6), file.Close())
	note(os.Rename("a/b/one", "a/two"), os.Rename("a/b", "c"))
	read("a/two")
	read("a/b/one")
	read("a/two/below")
	file, _ = os.OpenFile("a/two", os.O_RDWR, 0)
	file.WriteAt([]byte("x"), 300)
	info, _ := file.Stat()
	note(info.Size(), info.IsDir())
	_, err := os.OpenFile("a/two", os.O_CREATE|os.O_EXCL, 0o644)
	note(err)
	for number := range 400 {
		os.WriteFile(fmt.Sprint("c/a-long-name-of-a-file-", number), nil, 0o644)
	}
	entries, _ := os.ReadDir("c")
	note(len(entries), os.Remove("c") != nil, os.RemoveAll("c"))
	entries, _ = os.ReadDir(".")
	note(entries)
	return results
}
