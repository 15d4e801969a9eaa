package proposal

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/requestlog"
)

// RetryInterval is the pause before the server repeats a failed proposal of its own.
const RetryInterval = 500 * time.Millisecond

// Log proposes commands to raft. Its methods block until this member has applied the command, or until ctx ends.
type Log struct {
	Node    *raftnode.Node
	Auth    *auth.Store
	Cluster *membership.Cluster
	Alarms  *quota.Alarms
	Metrics *metrics.Metrics
	Logger  *zap.Logger // may be nil
}

// Propose proposes a command whose header names the user, and returns its result.
//
// While NOSPACE is raised, apply refuses commands that need space. Such a command is refused here as well, because it would take space in
// the log of every member, and the disk may be nearly full. The alarm may have been lowered a moment ago through another member, so this
// member catches up before it refuses.
//
// The size of the command is checked first. A command that is too large would fail even without the alarm, so the client must get the error
// about the size.
func (l Log) Propose(ctx context.Context, req *pb.InternalRaftRequest) (any, error) {
	if l.needsSpace(req) {
		if err := l.Node.CheckSize(req); err != nil {
			return nil, err
		}
		if l.Node.LinearizableRead(ctx) == nil && l.needsSpace(req) {
			if l.Logger != nil {
				requestlog.Failed(l.Logger, 0, req, quota.ErrNoSpace)
			}
			return nil, quota.ErrNoSpace
		}
	}
	return l.propose(ctx, 0, req)
}

// needsSpace reports whether a NOSPACE alarm forbids req.
func (l Log) needsSpace(req *pb.InternalRaftRequest) bool {
	return errors.Is(l.Alarms.Check(req), quota.ErrNoSpace)
}

// ProposeOwn proposes a command of the server itself, as the user root if there is one.
func (l Log) ProposeOwn(ctx context.Context, req *pb.InternalRaftRequest) error {
	return l.ProposeAsLeader(ctx, 0, req)
}

// ProposeAsLeader is like ProposeOwn, but the command is valid only if this member leads in the given term. Term 0 means any leader.
func (l Log) ProposeAsLeader(ctx context.Context, term uint64, req *pb.InternalRaftRequest) error {
	l.signAsRoot(req)
	_, err := l.propose(ctx, term, req)
	return err
}

// ProposeForLeases is like ProposeAsLeader, for a revocation or for checkpoints; see raftnode.Node.ProposeForLeases.
func (l Log) ProposeForLeases(ctx context.Context, term uint64, req *pb.InternalRaftRequest, ended func() bool) error {
	l.signAsRoot(req)
	start := time.Now()
	result, err := l.Node.ProposeForLeases(ctx, term, req, ended)
	if !errors.Is(err, raftnode.ErrLeaseEnding) { // such a command is withdrawn, and does not count as a request
		_, err = l.outcome(ctx, req, start, result, err)
	}
	return err
}

func (l Log) signAsRoot(req *pb.InternalRaftRequest) {
	if root := l.Auth.Root(); root.Username != "" {
		req.Header = &pb.RequestHeader{Username: root.Username, AuthRevision: root.Revision}
	}
}

func (l Log) propose(ctx context.Context, term uint64, req *pb.InternalRaftRequest) (any, error) {
	start := time.Now()
	result, err := l.Node.ProposeAsLeader(ctx, term, req)
	return l.outcome(ctx, req, start, result, err)
}

// outcome returns the response or the error of a proposal that has ended, and counts it.
func (l Log) outcome(
	ctx context.Context, req *pb.InternalRaftRequest, start time.Time, result raftnode.Result, err error,
) (any, error) {
	// As in etcd, a request counts as failed only if no leader has taken it. The metrics of gRPC count all errors.
	taken := !raftnode.NeverApplied(err) || errors.Is(err, raftnode.ErrRequestTooLarge)
	switch {
	case errors.Is(err, raftnode.ErrPlainLog):
		if !l.Cluster.PlainLog() {
			// The leader has refused the command. This member may not have applied the entry with the reason yet. If the read fails, the
			// error names a more general reason.
			_ = l.Node.LinearizableRead(ctx)
		}
		err = NewPlainLogError(l.Cluster)
	case err == nil:
		err = result.Err
	}
	if late, ok := result.Value.(*apply.Late); ok {
		result.Value, err = late.Read(ctx)
	}
	l.Metrics.RequestDone(apply.CommandName(req), taken, time.Since(start))
	return result.Value, err
}

// Deposed reports whether a proposal failed because another member is the leader. That member must then act instead.
func Deposed(err error) bool {
	return errors.Is(err, raftnode.ErrNotLeader) || errors.Is(err, raftnode.ErrLeaderChanged)
}
