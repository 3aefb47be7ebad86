package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

var (
	errNoEffect = errors.New("no effect")
	errMismatch = errors.New("the key has another value")
)

// server is one node's HTTP API.
type server struct {
	address string
	http    *http.Client
}

type body map[string]any

var transport = &http.Transport{MaxIdleConnsPerHost: 64}

func newServer(address string, timeout time.Duration) *server {
	return &server{address, &http.Client{Timeout: timeout, Transport: transport}}
}

// post sends a request once and decodes the answer into out, unless that is nil.
func (s *server) post(op string, in body, out any) error {
	encoded, err := json.Marshal(in)
	if err != nil {
		return err
	}
	response, err := s.http.Post("http://"+s.address+"/"+op, "application/json", bytes.NewReader(encoded))
	if opErr, ok := errors.AsType[*net.OpError](err); ok && opErr.Op == "dial" {
		return fmt.Errorf("%w: %v", errNoEffect, opErr)
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	switch response.StatusCode {
	case http.StatusOK:
		if out == nil {
			return nil
		}
		return json.Unmarshal(data, out)
	case http.StatusConflict:
		return errMismatch
	case http.StatusBadRequest, http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %s", errNoEffect, bytes.TrimSpace(data))
	default:
		return fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(data))
	}
}
