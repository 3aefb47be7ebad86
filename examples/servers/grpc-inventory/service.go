package main

import (
	"context"
	"encoding/json"
	"errors"

	"example/inventory/api"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// service answers the methods of api/inventory.proto on one node.
type service struct {
	api.UnimplementedInventoryServer
	api.UnimplementedClusterServer
	node *raft.Raft
}

func (s service) Restock(_ context.Context, request *api.RestockRequest) (*api.Item, error) {
	return replicate[api.Item](s.node, Command{Kind: "restock", Item: request.Name, Count: request.Count})
}

func (s service) Reserve(_ context.Context, request *api.ReserveRequest) (*api.Reservation, error) {
	return replicate[api.Reservation](s.node, Command{Kind: "reserve", Item: request.Name, Count: request.Count})
}

func (s service) Cancel(_ context.Context, request *api.CancelRequest) (*api.Item, error) {
	return replicate[api.Item](s.node, Command{Kind: "cancel", Reservation: request.ReservationId})
}

func (s service) GetItem(_ context.Context, request *api.GetItemRequest) (*api.Item, error) {
	return replicate[api.Item](s.node, Command{Kind: "get", Item: request.Name})
}

func (s service) AddVoter(_ context.Context, request *api.AddVoterRequest) (*emptypb.Empty, error) {
	future := s.node.AddVoter(raft.ServerID(request.Id), raft.ServerAddress(request.Address), 0, timeout)
	return &emptypb.Empty{}, statusOf(future.Error())
}

func (s service) TakeSnapshot(context.Context, *emptypb.Empty) (*emptypb.Empty, error) {
	return &emptypb.Empty{}, statusOf(s.node.Snapshot().Error())
}

// replicate sends a command through the Raft log, and answers once this node has applied it.
func replicate[Reply any](node *raft.Raft, command Command) (*Reply, error) {
	future := node.Apply(must(json.Marshal(command)), timeout)
	if err := future.Error(); err != nil {
		return nil, statusOf(err)
	}
	if refusal, isRefusal := future.Response().(error); isRefusal {
		return nil, refusal
	}
	return future.Response().(*Reply), nil
}

// statusOf says FAILED_PRECONDITION only if the request had no effect. After UNAVAILABLE the next leader may commit it.
func statusOf(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return status.Error(codes.FailedPrecondition, err.Error())
	default:
		return status.Error(codes.Unavailable, err.Error())
	}
}
