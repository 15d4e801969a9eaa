package likeetcd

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
	"github.com/upkeep-kv/upkeep/server/api/rpc"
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
	if !m.losesLeader(ctx) {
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

// losesLeader waits while this member has no connection to its leader. It reports whether the wait has ended without
// one. etcd would have sent a command to this leader anyway.
func (m *Member) losesLeader(ctx context.Context) bool {
	changed, lead, end := m.Node.LeaderChanged(), m.Node.Lead(), time.Now().Add(m.Config.RequestTimeout())
	for lead != 0 && lead != m.ID && m.ActiveSince(lead).IsZero() {
		if routine.Sleep(ctx, 10*time.Millisecond) != nil || isClosed(changed) || time.Now().After(end) {
			return true
		}
	}
	return false
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// reads fails the linearizable reads that are in progress when a new leader becomes known.
type reads struct {
	rpc.KV
	log  rpc.Proposer
	node *raftnode.Node
}

// staleKey marks the context of a transaction that only compares. etcd answers it without asking the leader.
type staleKey struct{}

func (r reads) LinearizableRead(ctx context.Context) error {
	if ctx.Value(staleKey{}) != nil {
		return nil
	}
	return underOneLeader(r.node, func() error { return r.KV.LinearizableRead(ctx) })
}

func underOneLeader(node *raftnode.Node, read func() error) error {
	changed := node.LeaderChanged()
	err := read()
	if err == nil && isClosed(changed) {
		return raftnode.ErrLeaderChanged
	}
	return err
}

// ReadInRound precedes the listing of alarms, which etcd sends through the log.
func (r reads) ReadInRound(ctx context.Context) error {
	_, err := r.log.Propose(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_GET}})
	return err
}
