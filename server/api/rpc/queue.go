package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
	"github.com/upkeep-kv/upkeep/server/state/auth"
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
//
// Calls with the same name and lease share a key. A client that gives up on one member repeats its call on another, and
// the first member may notice this only when the second has granted the lock. So a call that fails deletes the key only
// if no other call can have been granted:
//
//   - A call that finds the key takes it over, by writing it again. Earlier calls then leave the key alone.
//   - A call that has taken the key over deletes it only while it is not the first in the queue. The order of the calls
//     in the log need not be that in which the client has made them.
type queue struct {
	kv         kvServer
	leases     *leaseService
	noTakeover bool // see likeetcd.Etcd.SkipsTakeover
}

// place is a caller's key in a queue.
type place struct {
	prefix []byte // prefix of all keys in the queue
	key    []byte // the key of the caller
	rev    int64  // create revision of key
	mod    int64  // revision at which this call has written key; greater than rev after a takeover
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

// enter adds the caller's key to the end of the queue, or takes it over if it exists. An existing key keeps its value,
// unless proclaims is set. enter returns the caller's place, and whether that is the first one.
//
// If the call ends during a write, enter waits for the result, and then leaves the queue.
func (q *queue) enter(ctx context.Context, name []byte, lease int64, value []byte, proclaims bool) (
	p place, header *pb.ResponseHeader, isFirst bool, err error,
) {
	p = place{prefix: queuePrefix(name), lease: lease}
	p.key = fmt.Appendf(p.prefix[:len(p.prefix):len(p.prefix)], "%x", lease)
	put, head := &pb.PutRequest{Key: p.key, Value: value, Lease: lease}, rangeOp(headOf(p.prefix))
	longer, release := outlive(ctx)
	defer release()
	for entered := false; !entered; { // an earlier call may delete the key just before the takeover
		resp, err := q.txn(longer, &pb.TxnRequest{
			Compare: []*pb.Compare{createdAt(p.key, 0)},
			Success: []*pb.RequestOp{putOp(put), head},
			Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: p.key}), head},
		})
		if err != nil {
			return p, nil, false, err
		}
		header, entered = resp.Header, resp.Succeeded
		p.rev, p.mod = header.Revision, header.Revision
		if !entered {
			if ctx.Err() != nil {
				return p, nil, false, ctx.Err()
			}
			found := resp.Responses[0].GetResponseRange().Kvs[0]
			p.rev = found.CreateRevision
			var changed *pb.PutRequest
			if proclaims && !bytes.Equal(found.Value, value) {
				changed = put
			}
			if entered, err = q.takeOver(longer, &p, changed); err != nil {
				if q.noTakeover { // otherwise, the key belongs to an earlier call
					q.leave(ctx, p)
				}
				return p, nil, false, err
			}
		}
		isFirst = resp.Responses[1].GetResponseRange().Kvs[0].CreateRevision == p.rev
	}
	if ctx.Err() != nil {
		q.leave(ctx, p)
		return p, nil, false, ctx.Err()
	}
	return p, header, isFirst, nil
}

// takeOver writes the existing key of p, and reports whether it still existed. If put is nil, the key keeps its value.
func (q *queue) takeOver(ctx context.Context, p *place, put *pb.PutRequest) (exists bool, err error) {
	if put == nil {
		if q.noTakeover {
			return true, nil
		}
		put = &pb.PutRequest{Key: p.key, IgnoreValue: true, IgnoreLease: true}
	}
	resp, err := q.txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{createdAt(p.key, p.rev)}, Success: []*pb.RequestOp{putOp(put)},
	})
	if err != nil {
		return false, err
	}
	p.mod = resp.Header.Revision
	return resp.Succeeded, nil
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
	lasts := who.auth != nil && !q.kv.Like.ChecksAccessOnce()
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
		if lasts && !stillWrites(who, p.key) {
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
func stillWrites(who access, key []byte) bool {
	sameUser := who.auth.StillReads(who.id, key, nil)
	who.id.Revision = math.MaxUint64 // only the current permissions count
	return sameUser && who.write(key, nil) == nil
}

// events creates watchers, and calls fn with each of their responses that contains events. It returns when fn returns false
// or a watcher is canceled, for example because its history is compacted.
func (q *queue) events(ctx context.Context, fn func(*watch.Response) (bool, error), watchers ...watch.CreateOptions) error {
	stream := q.kv.Self.Hub.NewStream()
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

// leave deletes the caller's key, unless another call may need it; see queue. It works even if ctx has ended. It acts
// as root, because the caller may have lost the token or the permission with which it has entered the queue.
func (q *queue) leave(ctx context.Context, p place) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	r := resignation(p.key, p.rev)
	if !q.noTakeover {
		r.Compare = append(r.Compare, modifiedAt(p.key, p.mod))
		if p.mod != p.rev {
			unlessFirst := &pb.TxnRequest{Compare: []*pb.Compare{p.isFirst()}, Failure: r.Success}
			r.Success = []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: unlessFirst}}}
		}
	}
	_, _ = q.txn(actingAs(ctx, "root"), r) // if this fails, the key is deleted together with its lease
}

// isFirst returns the condition that no key in the queue is older than that of p.
func (p place) isFirst() *pb.Compare {
	return &pb.Compare{
		Target: pb.Compare_CREATE, Result: pb.Compare_GREATER, Key: p.prefix, RangeEnd: keyrange.PrefixEnd(p.prefix),
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: p.rev - 1},
	}
}

// resignation returns a transaction that deletes key if its create revision is still rev.
func resignation(key []byte, rev int64) *pb.TxnRequest {
	return &pb.TxnRequest{
		Compare: []*pb.Compare{createdAt(key, rev)},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: key},
		}}},
	}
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
	return resp, errors.New(status.Convert(apierror.Status(err)).Message())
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

func modifiedAt(key []byte, rev int64) *pb.Compare {
	return &pb.Compare{
		Target: pb.Compare_MOD, Result: pb.Compare_EQUAL, Key: key,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: rev},
	}
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func putOp(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}
