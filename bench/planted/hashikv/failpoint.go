package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

var (
	failpointNames   = []string{"before_append", "after_append", "after_fsync", "before_reply"}
	failpointActions = []string{"crash", "pause", "error", "off"}

	// armed maps a failpoint to its action. It is global because the actions
	// hit the whole process.
	armed sync.Map
)

// failpoint performs, once, the action that a tester has armed at this place.
func failpoint(name string) error {
	action, _ := armed.LoadAndDelete(name)
	if action == nil || action == "off" {
		return nil
	}
	log.Printf("failpoint %s: %s", name, action)
	if action == "error" {
		return fmt.Errorf("failpoint %s", name)
	}
	signal := syscall.SIGKILL
	if action == "pause" {
		signal = syscall.SIGSTOP
	}
	err := syscall.Kill(os.Getpid(), signal)
	time.Sleep(50 * time.Millisecond) // the signal may reach another thread first
	return err
}

func serveArm(w http.ResponseWriter, r *http.Request) {
	var req struct{ Failpoint, Action string }
	answer := replyOK
	err := json.NewDecoder(io.LimitReader(r.Body, maxRequestBytes)).Decode(&req)
	if err == nil && slices.Contains(failpointNames, req.Failpoint) && slices.Contains(failpointActions, req.Action) {
		armed.Store(req.Failpoint, req.Action)
	} else {
		answer = failure(http.StatusBadRequest, errors.New("no such failpoint or action"))
	}
	respond(w, answer.Status, answer)
}
