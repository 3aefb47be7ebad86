package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
)

// perform runs one of capsize's requests. Keys and values are stored as their
// JSON text, so that they keep their types.
func (s *server) perform(req request) (any, error) {
	key := string(req.Key)
	switch req.F {
	case "open":
		return nil, s.post("status", nil, nil)
	case "read", "get":
		return s.read(key)
	case "write", "put":
		return nil, s.post("write", body{"key": key, "value": string(req.Value)}, nil)
	case "delete":
		return nil, s.post("delete", body{"key": key}, nil)
	case "cas":
		return s.cas(key, req.Value)
	case "status":
		return s.status()
	case "members":
		var status struct{ Members []string }
		err := s.post("status", nil, &status)
		return status.Members, err
	case "add_member":
		return nil, s.addMember(req.Value)
	case "remove_member":
		return nil, s.post("remove-member", body{"id": req.Value}, nil)
	case "transfer":
		return nil, s.post("transfer", body{"id": req.Value}, nil)
	case "snapshot":
		return nil, s.post("snapshot", nil, nil)
	case "arm":
		var arm body
		if err := json.Unmarshal(req.Value, &arm); err != nil {
			return nil, fmt.Errorf("%w: %v", errNoEffect, err)
		}
		return nil, s.post("arm", arm, nil)
	case "replica":
		var replica body
		err := s.post("digest", nil, &replica)
		return []any{replica["index"], replica["digest"]}, err
	}
	return nil, fmt.Errorf("%w: hashikv has no %s", errNoEffect, req.F)
}

func (s *server) read(key string) (any, error) {
	var reply struct{ Value *string }
	if err := s.post("read", body{"key": key}, &reply); err != nil || reply.Value == nil {
		return nil, err
	}
	if !json.Valid([]byte(*reply.Value)) { // damaged: capsize must see it
		return *reply.Value, nil
	}
	return json.RawMessage(*reply.Value), nil
}

func (s *server) cas(key string, pair json.RawMessage) (any, error) {
	var values [2]json.RawMessage
	if err := json.Unmarshal(pair, &values); err != nil {
		return nil, fmt.Errorf("%w: %v", errNoEffect, err)
	}
	in := body{"key": key, "value": string(values[1])}
	if old := string(values[0]); old != "null" {
		in["expect"] = old
	}
	err := s.post("cas", in, nil)
	if errors.Is(err, errMismatch) {
		return false, nil
	}
	return true, err
}

func (s *server) status() (any, error) {
	var status body
	if err := s.post("status", nil, &status); err != nil {
		return nil, err
	}
	delete(status, "id")
	delete(status, "members")
	status["role"] = strings.ToLower(fmt.Sprint(status["role"]))
	if status["role"] == "shutdown" {
		return nil, errors.New("the node is shutting down")
	}
	if status["leader"] == "" {
		delete(status, "leader")
	}
	return status, nil
}

func (s *server) addMember(name json.RawMessage) error {
	var id string
	var nodes map[string]struct{ Peer map[string]string }
	err := errors.Join(json.Unmarshal(name, &id), json.Unmarshal([]byte(os.Getenv("CAPSIZE_NODES")), &nodes))
	if err != nil {
		return fmt.Errorf("%w: %v", errNoEffect, err)
	}
	return s.post("add-member", body{"id": id, "address": nodes[id].Peer["api"]}, nil)
}
