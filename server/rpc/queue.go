package rpc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/server/auth"
)

// sessionTTLSeconds is the TTL of the lease that is created for a caller who has sent none. It is the same as in etcd.
const sessionTTLSeconds = 60

// leaveTimeout limits the time for creating and for deleting the key of a caller whose call has ended.
const leaveTimeout = 10 * time.Second

// queue implements the common part of locks and elections. Each caller creates a key with the name as prefix. The key with
// the lowest create revision holds the lock, or is the leader. Keys, values and leases are the same as in etcd's client
// library, so its users and the callers of these services can share a queue.
//
//	name "jobs", leases 0x7f and 0x80:    jobs/7f   created at revision 12: holds the lock
//	                                      jobs/80   created at revision 15: waits until jobs/7f is deleted
//
// The queue sends ordinary requests on behalf of the caller, with the usual checks of permissions. Like a watcher, a
// caller that waits outlives its token, but not its user or its permissions.
type queue struct {
	kv     kvServer
	leases *leaseService
}

// place is a caller's key in a queue.
type place struct {
	prefix []byte // prefix of all keys in the queue
	key    []byte // the key of the caller
	rev    int64  // create revision of key
	lease  int64
}

// session returns the lease for the caller's key. If lease is 0, it creates a new one.
func (q *queue) session(ctx context.Context, lease int64) (int64, error) {
	if lease != 0 {
		return lease, nil
	}
	granted, err := textOnly(q.leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: sessionTTLSeconds}))
	return granted.GetID(), err
}

// enter adds the caller's key to the end of the queue, unless the key already exists. It returns the caller's place,
// the existing pair of the key, if any, and the first pair in the queue.
//
// If the call ends while the key is being created, enter waits for the result, and then deletes the key again. It does not delete a key that
// already existed, because its owner may hold the lock.
func (q *queue) enter(ctx context.Context, name []byte, lease int64, value []byte) (
	p place, header *pb.ResponseHeader, found, first *mvccpb.KeyValue, err error,
) {
	p = place{prefix: queuePrefix(name), lease: lease}
	p.key = fmt.Appendf(p.prefix[:len(p.prefix):len(p.prefix)], "%x", lease)
	head := rangeOp(headOf(p.prefix))
	longer, release := outlive(ctx)
	defer release()
	resp, err := q.txn(longer, &pb.TxnRequest{
		Compare: []*pb.Compare{createdAt(p.key, 0)},
		Success: []*pb.RequestOp{putOp(&pb.PutRequest{Key: p.key, Value: value, Lease: lease}), head},
		Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: p.key}), head},
	})
	if err != nil {
		return p, nil, nil, nil, err
	}
	p.rev = resp.Header.Revision
	if !resp.Succeeded {
		found = resp.Responses[0].GetResponseRange().Kvs[0]
		p.rev = found.CreateRevision
	}
	if ctx.Err() != nil {
		if resp.Succeeded {
			q.leave(ctx, p)
		}
		return p, nil, nil, nil, ctx.Err()
	}
	return p, resp.Header, found, resp.Responses[1].GetResponseRange().Kvs[0], nil
}

// outlive returns a context that ends leaveTimeout later than ctx.
func outlive(ctx context.Context) (longer context.Context, release func()) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(leaveTimeout, cancel) })
	return longer, func() { stop(); cancel() }
}

// wait blocks until p is first in its queue. It returns the error lost if the key of p was deleted, usually because its lease has
// ended. After any other error, it removes p from the queue.
func (q *queue) wait(ctx context.Context, p place, lost error) (_ *pb.ResponseHeader, err error) {
	defer func() {
		if err != nil && err != lost {
			q.leave(ctx, p)
		}
	}()
	who, err := textOnly(q.kv.access(ctx))
	if err != nil {
		return nil, err
	}
	users, lasts := who.auth.(lastingUsers)
	if lasts {
		ctx = actingAs(ctx, who.id.Username)
	}
	before := &pb.RangeRequest{
		Key: p.prefix, RangeEnd: keyrange.PrefixEnd(p.prefix), MaxCreateRevision: p.rev - 1, Limit: 1, KeysOnly: true,
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_DESCEND,
	}
	own := &pb.RangeRequest{Key: p.key}
	for {
		resp, err := q.txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{rangeOp(before), rangeOp(own)}})
		if err != nil {
			return nil, err
		}
		earlier, mine := resp.Responses[0].GetResponseRange().Kvs, resp.Responses[1].GetResponseRange().Kvs
		if len(mine) == 0 || mine[0].CreateRevision != p.rev {
			return nil, lost
		}
		if lasts && !stillWrites(users, who, p.key) {
			return textOnly[*pb.ResponseHeader](nil, auth.ErrPermissionDenied)
		}
		if len(earlier) == 0 {
			return resp.Header, nil
		}
		// Wait for a deletion. Besides p, watch only the key before it, so that each deleted key wakes only one caller.
		from := resp.Header.Revision + 1
		err = q.events(ctx, func(*watch.Response) (bool, error) { return false, nil },
			watch.CreateOptions{Key: earlier[0].Key, StartRev: from, NoPut: true}, watch.CreateOptions{Key: p.key, StartRev: from, NoPut: true})
		if err != nil {
			return nil, err
		}
	}
}

// stillWrites reports whether the user of who still exists, and may read and write key.
func stillWrites(users lastingUsers, who access, key []byte) bool {
	sameUser := users.StillReads(who.id, key, nil)
	who.id.Revision = math.MaxUint64 // only the current permissions count
	return sameUser && who.write(key, nil) == nil
}

// events creates watchers, and calls fn with each of their responses that contains events. It returns when fn returns false
// or a watcher is canceled, for example because its history is compacted.
func (q *queue) events(ctx context.Context, fn func(*watch.Response) (bool, error), watchers ...watch.CreateOptions) error {
	stream := q.kv.Watches.NewStream()
	defer stream.Close()
	for _, opt := range watchers {
		if _, _, err := stream.Create(opt); err != nil {
			return err
		}
	}
	for {
		r, err := stream.Next(ctx)
		if err != nil || r.Canceled {
			return err
		}
		if len(r.Events) == 0 {
			continue
		}
		if more, err := fn(&r); !more {
			return err
		}
	}
}

// leave deletes the caller's key, because other callers may be waiting for its deletion. It works even if ctx has ended.
// It acts as root, because the caller may have lost the token or the permission with which it has entered the queue.
func (q *queue) leave(ctx context.Context, p place) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	// If this fails, the key is deleted together with its lease.
	_, _ = q.resign(actingAs(ctx, "root"), p.key, p.rev)
}

// resign deletes key if its create revision is still rev.
func (q *queue) resign(ctx context.Context, key []byte, rev int64) (*pb.TxnResponse, error) {
	return q.txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{createdAt(key, rev)},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: key},
		}}},
	})
}

// first returns the first pair in the queue, or no pair if the queue is empty.
func (q *queue) first(ctx context.Context, prefix []byte) (*pb.RangeResponse, error) {
	return textOnly(q.kv.Range(ctx, headOf(prefix)))
}

func (q *queue) txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	for {
		// If users or roles change during a request, only a caller with a token has to authenticate again.
		resp, err := q.kv.Txn(ctx, r)
		if !errors.Is(err, auth.ErrOldRevision) || ctx.Value(actingKey{}) == nil {
			return textOnly(resp, err)
		}
	}
}

// textOnly removes the gRPC code from an error, so that clients get the code Unknown, as from etcd.
func textOnly[T any](resp T, err error) (T, error) {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return resp, err
	}
	return resp, errors.New(status.Convert(Status(err)).Message())
}

func queuePrefix(name []byte) []byte { return append(append([]byte(nil), name...), '/') }

func headOf(prefix []byte) *pb.RangeRequest {
	return &pb.RangeRequest{
		Key: prefix, RangeEnd: keyrange.PrefixEnd(prefix), Limit: 1,
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND,
	}
}

func createdAt(key []byte, rev int64) *pb.Compare {
	return &pb.Compare{
		Target: pb.Compare_CREATE, Result: pb.Compare_EQUAL, Key: key,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: rev},
	}
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func putOp(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}
