package like

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// This file makes requests fail when the leader changes. Upkeep would repeat them.

var errDropped = status.Error(codes.Unknown, "raft proposal dropped")

type onceKey struct{}

func isOnce(ctx context.Context) bool { return ctx.Value(onceKey{}) != nil }

// proposeOnce proposes a command to the current leader, or to the next one if there is none. etcd does not notice that
// a command is lost, so its client waits for the request timeout.
func (p proposer) proposeOnce(ctx context.Context, req *pb.InternalRaftRequest) (any, error) {
	m, start := &p.etcd.member, time.Now()
	if err := m.Node.CheckSize(req); err != nil {
		return nil, err
	}
	lead := m.Node.Lead()
	if lead == 0 || lead == m.ID || !m.ActiveSince(lead).IsZero() {
		value, err := p.log.Propose(context.WithValue(ctx, onceKey{}, true), req)
		if errors.Is(err, raftnode.ErrTransferring) {
			return nil, errDropped
		}
		if !errors.Is(err, raftnode.ErrLeaderChanged) {
			return value, err
		}
	}
	err := routine.Sleep(ctx, m.Config.RequestTimeout()-time.Since(start))
	return nil, cmp.Or(err, raftnode.ErrTimeout)
}

// reads fails the linearizable reads that are in progress when a new leader becomes known.
type reads struct {
	rpc.KV
	log  rpc.Proposer
	node *raftnode.Node
}

func (r reads) LinearizableRead(ctx context.Context) error {
	return underOneLeader(r.node, func() error { return r.KV.LinearizableRead(ctx) })
}

func underOneLeader(node *raftnode.Node, read func() error) error {
	changed := node.LeaderChanged()
	err := read()
	select {
	case <-changed:
		return cmp.Or(err, raftnode.ErrLeaderChanged)
	default:
		return err
	}
}

// ReadInRound precedes the listing of alarms, which etcd sends through the log.
func (r reads) ReadInRound(ctx context.Context) error {
	_, err := r.log.Propose(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_GET}})
	return err
}
