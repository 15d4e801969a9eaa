package services

import (
	"context"
	"errors"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/apply"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/replica"
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// Reader answers the reads of clients from the state that this member has applied. It implements rpc.Headers,
// rpc.State and the read methods of rpc.KV.
type Reader struct {
	id, clusterID uint64
	state         *replica.State
	node          *raftnode.Node
	metrics       *metrics.Metrics
	joins         bool
}

// NewReader returns the Reader of a member. joins says whether it was started with --join.
func NewReader(id, clusterID uint64, state *replica.State, node *raftnode.Node, m *metrics.Metrics, joins bool) Reader {
	return Reader{id, clusterID, state, node, m, joins}
}

// IsLearner reports whether this member refuses the requests that a learner of etcd refuses. A standby does not, because its clients cannot
// know who votes. Like a follower, it sends proposals, requests for read indexes and renewals of leases to the leader.
func (r Reader) IsLearner() bool { return !r.joins && r.state.Learner.Load() }

func (r Reader) HasLeader() bool { return r.node.Lead() != 0 }

func (r Reader) Header() *pb.ResponseHeader {
	h := &pb.ResponseHeader{Revision: r.state.Store.Revision()}
	r.CompleteHeader(h)
	return h
}

// CompleteHeader sets all fields of h except the revision.
func (r Reader) CompleteHeader(h *pb.ResponseHeader) {
	h.ClusterId, h.MemberId, h.RaftTerm = r.clusterID, r.id, r.node.Term()
}

func (r Reader) LinearizableRead(ctx context.Context) error { return r.node.LinearizableRead(ctx) }

// ReadInRound is like LinearizableRead, but notices a raft loop that hangs even if this member is the only voter.
func (r Reader) ReadInRound(ctx context.Context) error { return r.node.ReadInRound(ctx) }

func (r Reader) Range(ctx context.Context, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	return r.RangeWithin(ctx, req, 0)
}

func (r Reader) RangeWithin(ctx context.Context, req *pb.RangeRequest, maxBytes int64) (*pb.RangeResponse, error) {
	start := time.Now()
	resp, err := apply.RangeWithin(ctx, r.state.Store, req, maxBytes)
	return r.count(resp, err, start)
}

func (r Reader) EncodedRange(ctx context.Context, req *pb.RangeRequest, maxBytes int64, add func(pair []byte)) (*pb.RangeResponse, error) {
	start := time.Now()
	resp, err := apply.EncodedRange(ctx, r.state.Store, req, maxBytes, add)
	return r.count(resp, err, start)
}

func (r Reader) RangeBytes(ctx context.Context, req *pb.RangeRequest) (int64, error) {
	return apply.RangeBytes(ctx, r.state.Store, req)
}

// isRepeated reports whether the caller will reserve more memory and read again. Only the last attempt is counted.
func isRepeated(err error) bool { return err != nil && errors.As(err, new(*mvcc.TooLargeError)) }

// count records a range in the metrics.
func (r Reader) count(resp *pb.RangeResponse, err error, start time.Time) (*pb.RangeResponse, error) {
	if isRepeated(err) {
		return nil, err
	}
	r.metrics.Ranged()
	r.metrics.RangeDone(err == nil, time.Since(start))
	return resp, err
}

func (r Reader) ReadTxn(ctx context.Context, req *pb.TxnRequest) (*pb.TxnResponse, error) {
	return r.ReadTxnWithin(ctx, req, 0)
}

func (r Reader) ReadTxnWithin(ctx context.Context, req *pb.TxnRequest, maxBytes int64) (*pb.TxnResponse, error) {
	txn, err := r.state.Store.Read(0)
	if err != nil {
		return nil, err
	}
	defer txn.Close()
	var work apply.Work
	resp, err := apply.CountedReadTxn(ctx, txn, req, r.state.Store.CompactRevision(), maxBytes, &work)
	if !isRepeated(err) {
		r.metrics.Operations(work.Ranges, 0, 0, 0)
	}
	return resp, err
}

func (r Reader) Pin(_ context.Context, rev int64) (rpc.PinnedReader, error) {
	current := r.state.Store.Revision()
	txn, err := r.state.Store.Read(rev)
	if err != nil {
		return nil, err
	}
	defer txn.Close()
	return pages{store: r.state.Store, metrics: r.metrics, rev: txn.Rev(), storeRev: max(current, txn.Rev())}, nil
}

// pages reads one revision page by page. It holds no resources between two pages, so that a client that stops reading its stream does not
// keep a compaction from freeing space. If a compaction removes the revision in the meantime, the next page returns mvcc.ErrCompacted.
type pages struct {
	store         *mvcc.Store
	metrics       *metrics.Metrics
	rev, storeRev int64
}

func (p pages) StoreRevision() int64 { return p.storeRev }
func (p pages) Close()               {}

func (p pages) read(ctx context.Context, key, end []byte, opt mvcc.RangeOptions) (*mvcc.RangeResult, error) {
	opt.Rev = p.rev
	start := time.Now()
	found, err := p.store.Range(ctx, key, end, opt)
	if !isRepeated(err) {
		p.metrics.Ranged()
		p.metrics.RangeDone(err == nil, time.Since(start))
	}
	if errors.Is(err, mvcc.ErrFutureRevision) {
		// The database was damaged and has been rebuilt from another member, whose revision is lower.
		return nil, mvcc.ErrCompacted
	}
	return found, err
}

func (p pages) Page(ctx context.Context, key, end []byte, limit int64, keysOnly bool) ([]*mvccpb.KeyValue, bool, error) {
	return p.PageWithin(ctx, key, end, limit, keysOnly, 0)
}

func (p pages) PageWithin(
	ctx context.Context, key, end []byte, limit int64, keysOnly bool, maxBytes int64,
) ([]*mvccpb.KeyValue, bool, error) {
	found, err := p.read(ctx, key, end, mvcc.RangeOptions{Limit: limit + 1, KeysOnly: keysOnly, NoCount: true, MaxBytes: maxBytes})
	if err != nil {
		return nil, false, err
	}
	if int64(len(found.KVs)) > limit {
		return found.KVs[:limit], true, nil
	}
	return found.KVs, false, nil
}

func (p pages) Count(ctx context.Context, key, end []byte) (int64, error) {
	found, err := p.read(ctx, key, end, mvcc.RangeOptions{CountOnly: true})
	if err != nil {
		return 0, err
	}
	return found.Count, nil
}
