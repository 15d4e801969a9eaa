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
)

// This file makes requests fail when the leader changes. Upkeep would repeat them.

var errDropped = status.Error(codes.Unknown, "raft proposal dropped")

type onceKey struct{}

func isOnce(ctx context.Context) bool { return ctx.Value(onceKey{}) != nil }

// proposeOnce proposes a command to the current leader, or to the next one if there is none. etcd does not notice that
// a command is lost, so its client waits for the request timeout.
func (e *Etcd) proposeOnce(ctx context.Context, req *pb.InternalRaftRequest) (any, error) {
	start := time.Now()
	if err := e.self.Node.CheckSize(req); err != nil {
		return nil, err
	}
	if !e.losesLeader(ctx) {
		value, err := e.self.Log.Propose(context.WithValue(ctx, onceKey{}, true), req)
		if errors.Is(err, raftnode.ErrTransferring) {
			return nil, errDropped
		}
		if !errors.Is(err, raftnode.ErrLeaderChanged) {
			return value, err
		}
	}
	err := routine.Sleep(ctx, e.self.Config.RequestTimeout()-time.Since(start))
	return nil, cmp.Or(err, raftnode.ErrTimeout)
}

// losesLeader waits while this member has no connection to its leader. It reports whether the wait has ended without
// one. etcd would have sent a command to this leader anyway.
func (e *Etcd) losesLeader(ctx context.Context) bool {
	m := e.self
	changed, lead, end := m.Node.LeaderChanged(), m.Node.Lead(), time.Now().Add(m.Config.RequestTimeout())
	for lead != 0 && lead != m.ID && m.Transport.ActiveSince(lead).IsZero() {
		if routine.Sleep(ctx, 10*time.Millisecond) != nil || routine.Closed(changed) || time.Now().After(end) {
			return true
		}
	}
	return false
}

// staleKey marks the context of a transaction that only compares. etcd answers it without asking the leader.
type staleKey struct{}

// LinearizableRead fails if a new leader becomes known while it is in progress.
func (e *Etcd) LinearizableRead(ctx context.Context) error {
	if ctx.Value(staleKey{}) != nil {
		return nil
	}
	return underOneLeader(e.self.Node, func() error { return e.self.Node.LinearizableRead(ctx) })
}

func underOneLeader(node *raftnode.Node, read func() error) error {
	changed := node.LeaderChanged()
	err := read()
	if err == nil && routine.Closed(changed) {
		return raftnode.ErrLeaderChanged
	}
	return err
}

// ReadInRound precedes the listing of alarms, which etcd sends through the log.
func (e *Etcd) ReadInRound(ctx context.Context) error {
	_, err := e.Propose(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_GET}})
	return err
}
