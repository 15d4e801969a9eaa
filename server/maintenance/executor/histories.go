package executor

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/integrity"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/state/digest"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// hashTimeout limits a HashKV call to a member with a small database. The member has to read its whole history.
const hashTimeout = 10 * time.Minute

// histories implements integrity.Cluster. Package integrity uses it to compare the histories of the members, and to
// raise CORRUPT.
type histories struct {
	id      uint64
	store   *mvcc.Store
	sizes   func() backend.Sizes
	cluster *membership.Cluster
	alarms  alarms
	node    raft
	peers   network
	jobs    *Jobs
	metrics *metrics.Metrics
	logger  *zap.Logger
	healer  *repair.Healer
	digests *digest.Recorder
	figures func(context.Context) []*schedulepb.Figures // of all members; nil in CheckInitially
	// lacksRoom reports whether this member has refused the state of the leader for lack of space, and still needs it.
	lacksRoom func() bool
}

func newHistories(of *Member) histories {
	return histories{
		id: of.ID, store: of.State.Store, cluster: of.State.Cluster, alarms: newAlarms(of),
		node: of.Node, peers: of.Transport, jobs: of.Jobs, metrics: of.Metrics, logger: of.Logger,
		sizes: of.State.Backend.Sizes, healer: of.Healer, digests: of.State.Digests,
		lacksRoom: func() bool { return of.Transport.RoomForState(of.Node.AppliedIndex()) > 0 },
	}
}

func (h histories) IsLeader() bool                 { return h.node.IsLeader() }
func (h histories) LeaderChanged() <-chan struct{} { return h.node.LeaderChanged() }

// hashForClient hashes this member's history, and returns the response for a client.
func (h histories) hashForClient(ctx context.Context, rev int64) (*pb.HashKVResponse, error) {
	resp, err := h.hash(ctx, rev)
	if h.healer.Heals() {
		return nil, errHealing
	}
	if resp.GetHashWithBump() != 0 {
		resp.Hash, resp.HashWithBump = resp.HashWithBump, 0
	}
	return resp, err
}

// hashForPeer hashes this member's history for a comparison of the members.
func (h histories) hashForPeer(ctx context.Context, rev int64) (*pb.HashKVResponse, error) {
	if excuse := h.excuse(); excuse != nil {
		return nil, excuse
	}
	resp, err := h.hash(ctx, rev)
	if excuse := h.excuse(); excuse != nil { // the hash has found the damage
		return nil, excuse
	}
	return resp, err
}

// hash hashes this member's history. The hash is listed as a job and reported to the metrics.
func (h histories) hash(ctx context.Context, rev int64) (*pb.HashKVResponse, error) {
	defer h.jobs.Start(JobHash, "history", h.logger).End()
	start := time.Now()
	found, err := h.store.HashKV(ctx, rev)
	h.metrics.HashedToRev(time.Since(start))
	if err != nil {
		return nil, err
	}
	resp := &pb.HashKVResponse{
		Header: &pb.ResponseHeader{Revision: found.CurrentRevision},
		Hash:   found.Hash, CompactRevision: found.CompactRevision, HashRevision: found.HashRevision,
	}
	if found.WithoutBump != 0 {
		resp.Hash, resp.HashWithBump = found.WithoutBump, found.Hash
	}
	return resp, nil
}

func (h histories) Current(ctx context.Context) (int64, error) {
	if err := h.node.LinearizableRead(ctx); err != nil {
		return 0, err
	}
	return h.store.Revision(), nil
}

func (h histories) Members() []integrity.Member {
	var out []integrity.Member
	for _, m := range h.cluster.Members() {
		if !m.Started() && m.ID != h.id {
			continue // it has never been started and has no history
		}
		out = append(out, integrity.Member{ID: m.ID, Name: m.Name})
	}
	return out
}

func (h histories) Hash(ctx context.Context, m integrity.Member, rev int64) integrity.Answer {
	ctx, cancel := context.WithTimeout(ctx, routine.ScanTimeout(hashTimeout, h.sizes().File))
	defer cancel()
	a := h.ask(ctx, m, rev)
	a.Ambiguous = a.Err == nil && !a.Short && h.isAmbiguous(ctx, a.Hash)
	return a
}

// ask is like Hash without the timeout. It also works on a member that is behind, because it does not look for
// ambiguous hashes.
func (h histories) ask(ctx context.Context, m integrity.Member, rev int64) integrity.Answer {
	a := integrity.Answer{Member: m, Hash: integrity.Hash{Revision: rev}}
	var resp *pb.HashKVResponse
	if m.ID == h.id {
		resp, a.Err = h.hashForPeer(ctx, rev)
	} else {
		resp, a.Err = peers.HashKV(ctx, h.peers, m.ID, rev)
	}
	switch {
	case a.Err == nil:
		a.SetSums(resp.Hash, resp.HashWithBump)
		a.Revision, a.CompactRevision = cmp.Or(rev, resp.HashRevision), resp.CompactRevision
	case isFutureRevision(a.Err):
		a.Err, a.Short = nil, true
	case errors.Is(a.Err, errHealing):
		a.Err = integrity.ErrHealing
	case errors.Is(a.Err, errDamaged):
		a.Err = integrity.ErrDamaged
	}
	return a
}

// isAmbiguous reports whether a hash that a member has just returned is ambiguous; see integrity.Answer.
func (h histories) isAmbiguous(ctx context.Context, hash integrity.Hash) bool {
	// The two hashes differ only in the changes that an earlier compaction has left.
	if hash.CompactRevision < 1 || hash.CompactRevision >= hash.Revision || h.store.HasOneHashKV(ctx, hash.Revision) {
		return false
	}
	// The other member may have applied a compaction that this one has not.
	compacted := func() bool { return h.store.CompactRevision() >= hash.Revision }
	return compacted() || h.node.LinearizableRead(ctx) != nil || compacted()
}

// isFutureRevision reports whether err is mvcc.ErrFutureRevision, either from this member or as the gRPC status of a peer.
func isFutureRevision(err error) bool {
	return err == mvcc.ErrFutureRevision ||
		status.Code(err) == codes.OutOfRange && strings.Contains(err.Error(), "future revision")
}

func (h histories) CompactionHashes() []integrity.Hash {
	var out []integrity.Hash
	for _, c := range h.store.CompactionHashes() {
		out = append(out, integrity.Hash{Sum: c.Hash, Revision: c.HashRevision, CompactRevision: c.CompactRevision})
	}
	return out
}

func (h histories) RaiseCorrupt(ctx context.Context, id uint64) error {
	return h.alarms.raise(ctx, id, pb.AlarmType_CORRUPT)
}
