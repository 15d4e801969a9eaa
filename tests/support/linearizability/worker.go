package linearizability

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// worker is one client.
type worker struct {
	run    *Run
	id     int
	client *clientv3.Client
	random *rand.Rand
	writes int
	known  map[string]int64 // mod revision of each key when it was last read or written
	lease  int64            // the current lease, or 0
	grants int64
}

func (w *worker) work() {
	for w.run.sleep(time.Duration(w.random.Int64N(int64(w.run.load.Pause) + 1))) {
		if !w.run.resting.Load() {
			w.act()
		}
	}
}

// hasLateHeaders returns Endpoint.LateHeaders for the member to which the client is connected.
func (r *Run) hasLateHeaders(client *clientv3.Client) bool {
	return r.endpoints[slices.Index(r.clients, client)].LateHeaders
}

func (w *worker) key() string {
	if w.random.IntN(10) == 0 {
		return leasedKey(w.random.IntN(w.run.load.Clients))
	}
	n, cold := w.random.IntN(w.run.load.Keys), w.run.load.Keys/2
	if n >= cold && w.random.IntN(10) > 0 {
		// The upper half of the keys changes rarely, so some of their current pairs are older than the compacted
		// revision. A compaction must keep these pairs.
		n -= cold
	}
	return fmt.Sprintf("k%d", n)
}

// leasedKey returns the key to which a client usually attaches its leases. Other clients rarely write this key, so it
// usually stays attached and is deleted when the lease expires.
func leasedKey(client int) string { return fmt.Sprintf("lease%d", client) }

// act makes one random request.
func (w *worker) act() {
	switch n := w.random.IntN(100); {
	case n < 25:
		w.put(w.key(), 0)
	case n < 30 && !w.run.hasLateHeaders(w.client): // a member of etcd may compare with stale data
		w.compare(w.key())
	case n < 45:
		w.read(&Op{Kind: Get}, w.key())
	case n < 48:
		w.read(&Op{Kind: Get}, "", clientv3.WithPrefix())
	case n < 53:
		w.read(&Op{Kind: Serial}, w.key(), clientv3.WithSerializable())
	case n < 60:
		if floor := w.run.floor.Load(); floor > 0 && w.random.IntN(2) == 0 {
			// A compaction at a revision must keep every pair that exists at that revision.
			w.read(&Op{Kind: Past, AtRev: floor}, "", clientv3.WithPrefix(), clientv3.WithRev(floor))
			return
		}
		rev := max(1, w.run.newest.Load()-w.random.Int64N(200))
		w.read(&Op{Kind: Past, AtRev: rev}, w.key(), clientv3.WithRev(rev))
	case n < 70:
		w.delete(w.key())
	case n < 82:
		w.swap()
	default:
		w.useLease()
	}
}

// do runs a request and records it with its answer.
func (w *worker) do(op *Op, write bool, request func(context.Context) error) *Op {
	op.Client = w.id
	ctx, cancel := context.WithTimeout(context.Background(), w.run.load.Timeout)
	defer cancel()
	w.run.rec.begin(op)
	err := request(ctx)
	op.finish(err, write)
	w.run.rec.end(op)
	w.run.note(op.Rev)
	return op
}

func (w *worker) value() string {
	w.writes++
	value := fmt.Sprintf("v%d-%d", w.id, w.writes)
	if most := w.run.load.Padding; most > 0 && w.random != nil && w.random.IntN(8) == 0 {
		value += strings.Repeat(".", w.random.IntN(most+1))
	}
	return value
}

func (w *worker) put(key string, lease int64) *Op {
	return w.write(Write{Key: key, Value: w.value(), Lease: lease})
}

func (w *worker) write(put Write) *Op {
	op := &Op{Kind: Put, Writes: []Write{put}}
	return w.do(op, true, func(ctx context.Context) error {
		resp, err := w.client.Put(ctx, put.Key, put.Value, clientv3.WithLease(clientv3.LeaseID(put.Lease)))
		if err == nil {
			op.Rev = resp.Header.Revision
			w.known[put.Key] = op.Rev
		}
		return err
	})
}

func (w *worker) read(op *Op, key string, options ...clientv3.OpOption) *Op {
	op.Key = key
	return w.do(op, false, func(ctx context.Context) error {
		resp, err := w.client.Get(ctx, key, options...)
		if err == nil {
			op.Rev, op.KVs = resp.Header.Revision, pairs(resp.Kvs)
			w.learn(op)
		}
		return err
	})
}

// learn remembers the mod revisions in an answer, for later swaps.
func (w *worker) learn(op *Op) {
	if op.Kind == Past {
		return
	}
	if op.Key != "" {
		w.known[op.Key] = 0
	}
	for _, kv := range op.KVs {
		w.known[kv.Key] = kv.Mod
	}
}

func (w *worker) delete(key string) *Op {
	op := &Op{Kind: Delete, Key: key}
	return w.do(op, true, func(ctx context.Context) error {
		resp, err := w.client.Delete(ctx, key)
		if err == nil {
			op.Rev, op.Deleted, w.known[key] = resp.Header.Revision, resp.Deleted, 0
		}
		return err
	})
}

// compare asks whether a key has changed since the client last saw it, in a transaction without operations.
func (w *worker) compare(key string) {
	op := &Op{Kind: Compare, Key: key, Expect: w.known[key]}
	w.do(op, false, func(ctx context.Context) error {
		resp, err := w.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", op.Expect)).Commit()
		if err == nil {
			op.Rev, op.Succeeded = resp.Header.Revision, resp.Succeeded
		}
		return err
	})
}

// swap writes one or two keys if one of them has not changed since the client last saw it.
func (w *worker) swap() {
	key := w.key()
	op := &Op{Kind: Swap, Key: key, Expect: w.known[key], Writes: []Write{{Key: key, Value: w.value()}}}
	if other := w.key(); other != key && w.random.IntN(2) == 0 {
		op.Writes = append(op.Writes, Write{Key: other, Value: w.value()})
	}
	var then []clientv3.Op
	for _, write := range op.Writes {
		then = append(then, clientv3.OpPut(write.Key, write.Value))
	}
	if w.run.load.Edges && w.random.IntN(3) == 0 { // if this read fails, no member may apply the writes
		op.AtRev = w.run.edge(w.random)
		then = append(then, clientv3.OpGet(key, clientv3.WithRev(op.AtRev)))
	}
	w.do(op, true, func(ctx context.Context) error {
		resp, err := w.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", op.Expect)).
			Then(then...).Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return err
		}
		op.Rev, op.Succeeded = resp.Header.Revision, resp.Succeeded
		if op.Succeeded {
			for _, write := range op.Writes {
				w.known[write.Key] = op.Rev
			}
			return nil
		}
		op.KVs = pairs(resp.Responses[0].GetResponseRange().Kvs)
		w.learn(op)
		return nil
	})
}

// useLease attaches a key to the client's lease, renews or revokes the lease, or lets it expire.
func (w *worker) useLease() {
	if w.lease == 0 {
		w.grant()
		return
	}
	lease := w.lease
	switch n := w.random.IntN(12); {
	case n < 6:
		key := leasedKey(w.id)
		if w.random.IntN(4) == 0 {
			key = w.key()
		}
		if op := w.put(key, lease); op.Outcome == Refused {
			w.lease = 0
		}
	case n < 8:
		if w.renew(w.client, lease).Outcome != Done {
			w.lease = 0
		}
	case n < 10:
		w.revoke(lease)
		w.lease = 0
		w.renew(w.run.clients[w.random.IntN(len(w.run.clients))], lease) // a leader that has not yet applied the revocation may still renew the lease
	default:
		w.lease = 0
	}
}

// keepLease attaches a key to a new lease, and renews the lease ten times per TTL, through one member after another.
func (w *worker) keepLease(key string) {
	interval := time.Duration(w.run.load.LeaseTTL) * time.Second / 10
	attached := false
	for turn := 0; w.run.sleep(interval); turn++ {
		w.client = w.run.clients[turn%len(w.run.clients)]
		if attached {
			w.renew(w.client, w.lease)
			continue
		}
		w.grant()
		attached = w.lease != 0 && w.put(key, w.lease).Outcome == Done
	}
}

func (w *worker) renew(client *clientv3.Client, lease int64) *Op {
	op := &Op{Kind: Renew, Lease: lease}
	return w.do(op, false, func(ctx context.Context) error {
		resp, err := client.KeepAliveOnce(ctx, clientv3.LeaseID(lease))
		if err == nil {
			op.Rev, op.TTL = resp.Revision, resp.TTL
		}
		return err
	})
}

func (w *worker) revoke(lease int64) *Op {
	op := &Op{Kind: Revoke, Lease: lease}
	return w.do(op, true, func(ctx context.Context) error {
		resp, err := w.client.Revoke(ctx, clientv3.LeaseID(lease))
		if err == nil {
			op.Rev, op.Late = resp.Header.Revision, w.run.hasLateHeaders(w.client)
		}
		return err
	})
}

func (w *worker) grant() { w.grantFor(w.run.load.LeaseTTL) }

func (w *worker) grantFor(ttlSeconds int64) {
	w.grants++
	op := &Op{Kind: Grant, Lease: int64(w.id+1)<<32 | w.grants, TTL: ttlSeconds}
	w.do(op, true, func(ctx context.Context) error {
		request := &pb.LeaseGrantRequest{ID: op.Lease, TTL: op.TTL} // the client's own Grant method lets the member choose the lease ID
		resp, err := pb.NewLeaseClient(w.client.ActiveConnection()).LeaseGrant(ctx, request)
		if err == nil {
			op.Rev, op.TTL, op.Late = resp.Header.Revision, resp.TTL, w.run.hasLateHeaders(w.client)
		}
		return err
	})
	if op.Outcome == Done {
		w.lease = op.Lease
	}
}

func pairs(kvs []*mvccpb.KeyValue) []KV {
	var out []KV
	for _, kv := range kvs {
		out = append(out, pair(kv))
	}
	return out
}

func pair(kv *mvccpb.KeyValue) KV {
	return KV{
		Key: string(kv.Key), Value: string(kv.Value), Create: kv.CreateRevision, Mod: kv.ModRevision,
		Version: kv.Version, Lease: kv.Lease,
	}
}

// unpadded returns a value without the bytes that Load.Padding has added.
func unpadded(value string) string { return strings.TrimRight(value, ".") }
