package linearizability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Endpoint says how clients reach a member.
type Endpoint struct {
	Name    string
	URL     string
	Options []grpc.DialOption
	// LateHeaders is set for members of etcd. After a lease request, they may return a newer revision in the header
	// than the one at which the request took effect. They get no requests of the kind Compare.
	LateHeaders bool
}

// connect returns a client that talks to this member only, so that the history knows which member answered.
func (e Endpoint) connect() (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints: []string{e.URL}, DialOptions: e.Options, Logger: zap.NewNop(), BackoffWaitBetween: 20 * time.Millisecond,
	})
}

// Load configures the clients and watchers of a run.
type Load struct {
	Clients int
	Keys    int
	Timeout time.Duration // timeout of a request; a write that takes longer has an unknown outcome
	// Pause is the longest pause between two requests of one client. If it exceeds 100 ms, the watchers slow down, too.
	Pause   time.Duration
	Tasters int // watchers of random keys from random revisions, in addition to one watcher of all keys per member
	// Lockers is the number of further clients, which compete for a lock. On etcd, the lock can get two holders.
	Lockers int
	// LeaseTTL is in seconds. Members extend it if it is below one and a half election timeouts.
	LeaseTTL int64
	// Omitted has a bit for each client that is left out. Clients are counted from 0, and the tasters follow them.
	Omitted uint64
	// Padding is the largest number of bytes that are added to one value in eight.
	Padding int
	// Edges lets many watches start next to the compacted revision or the newest one, and lets transactions read there.
	Edges bool
}

func (l Load) omits(client int) bool { return l.Omitted>>client&1 == 1 }

// stretched returns a duration of the watchers, in proportion to the pause of the clients.
func (l Load) stretched(d time.Duration) time.Duration {
	return d * max(1, l.Pause/(100*time.Millisecond))
}

// Run is a load that is running.
type Run struct {
	rec       *Recorder
	load      Load
	endpoints []Endpoint
	clients   []*clientv3.Client // by endpoint
	newest    atomic.Int64       // highest revision that any client has seen
	floor     atomic.Int64       // revision of the last successful compaction
	resting   atomic.Bool

	stopRequests chan struct{} // closed when clients must send no more requests and create no more watches
	requests     sync.WaitGroup
	stopWatches  context.CancelFunc
	watches      sync.WaitGroup

	operator   *worker // sends the requests of Put and Delete
	collectors []*collector
	advanced   chan struct{} // signalled when a collector has received new events
}

// StartLoad starts clients and watchers on the endpoints. The seed determines what each of them does, but not how their
// requests interleave.
func StartLoad(rec *Recorder, seed uint64, endpoints []Endpoint, load Load) (*Run, error) {
	r := &Run{rec: rec, load: load, endpoints: endpoints, stopRequests: make(chan struct{}), advanced: make(chan struct{}, 1)}
	r.operator = &worker{run: r, id: load.Clients, known: map[string]int64{}}
	for _, e := range endpoints {
		client, err := e.connect()
		if err != nil {
			r.close()
			return nil, err
		}
		r.clients = append(r.clients, client)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.stopWatches = cancel
	for i := range endpoints {
		c := &collector{run: r, endpoint: i, random: rand.New(rand.NewPCG(seed, uint64(1000+i)))}
		c.next.Store(firstRevision)
		r.collectors = append(r.collectors, c)
		r.watches.Go(func() { c.work(ctx) })
	}
	for i := range load.Tasters {
		if load.omits(load.Clients + i) {
			continue
		}
		t := &randomWatcher{run: r, endpoint: i % len(endpoints), random: rand.New(rand.NewPCG(seed, uint64(2000+i)))}
		r.requests.Go(func() { t.work(ctx) })
	}
	for i := range load.Clients {
		if load.omits(i) {
			continue
		}
		w := &worker{
			run: r, id: i, client: r.clients[i%len(endpoints)], random: rand.New(rand.NewPCG(seed, uint64(i))),
			known: map[string]int64{},
		}
		r.requests.Go(w.work)
	}
	for i := range load.Lockers {
		w := &worker{run: r, id: firstLocker + i, random: rand.New(rand.NewPCG(seed, uint64(3000+i)))}
		r.requests.Go(w.compete)
	}
	return r, nil
}

// Rest sets whether the clients pause. Watchers continue. Some bugs show only if no later write covers them up.
func (r *Run) Rest(rest bool) { r.resting.Store(rest) }

// edge returns a revision next to the compacted one or the newest one.
func (r *Run) edge(random *rand.Rand) int64 {
	if random.IntN(3) == 0 {
		return r.newest.Load() + random.Int64N(6) + 1
	}
	return max(1, r.floor.Load()+[]int64{-1, 0, 0, 1}[random.IntN(4)])
}

// Put writes a key through one member, records the request in the history, and returns it. The value is unique, and is
// followed by the given number of bytes.
func (r *Run) Put(endpoint int, key string, padding int) *Op {
	r.operator.client = r.clients[endpoint]
	return r.operator.write(Write{Key: key, Value: r.operator.value() + strings.Repeat(".", padding)})
}

// KeepLease starts one more client, which attaches a key to a lease and renews this lease until the load ends. Call it
// at most once.
func (r *Run) KeepLease(key string) {
	w := &worker{run: r, id: r.load.Clients + 2, known: map[string]int64{}}
	r.requests.Go(func() { w.keepLease(key) })
}

// Delete deletes a key through one member, records the request in the history, and returns its revision. It writes the
// key first, so that there is a tombstone. The revision is 0 if the request has failed.
func (r *Run) Delete(endpoint int, key string) int64 {
	r.operator.client = r.clients[endpoint]
	r.operator.put(key, 0)
	return r.operator.delete(key).Rev
}

func (r *Run) close() {
	for _, c := range r.clients {
		c.Close()
	}
}

// sleep waits for d and returns true. If the clients must stop before that, it returns false at once.
func (r *Run) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-r.stopRequests:
		return false
	}
}

func (r *Run) note(rev int64) {
	for {
		old := r.newest.Load()
		if rev <= old || r.newest.CompareAndSwap(old, rev) {
			return
		}
	}
}

// Collected returns a revision up to which the log is complete: on every member, the watcher of all keys has received
// all events up to this revision, or skipped them after a compaction. A compaction above Watched could leave a gap in
// the log, and the history could not be checked.
func (r *Run) Collected() int64 {
	low := r.collectors[0].next.Load()
	for _, c := range r.collectors {
		low = min(low, c.next.Load())
	}
	return low - 1
}

// Watched returns the highest revision that the watcher of all keys has received on any member. The log is complete up
// to this revision, too. After a compaction at it, the watchers on other members skip the revisions that they lack.
func (r *Run) Watched() (rev int64) {
	for _, c := range r.collectors {
		rev = max(rev, c.next.Load()-1)
	}
	return rev
}

// Compact compacts at rev through one member, and records the request in the history.
func (r *Run) Compact(endpoint int, rev int64) {
	op := &Op{Client: r.load.Clients, Kind: Compact, AtRev: rev}
	ctx, cancel := context.WithTimeout(context.Background(), r.load.Timeout)
	defer cancel()
	r.rec.begin(op)
	resp, err := r.clients[endpoint].Compact(ctx, rev)
	if err == nil {
		op.Rev = resp.Header.Revision
	}
	op.finish(err, true)
	r.rec.end(op)
	if op.Outcome == Done {
		r.floor.Store(rev)
	}
}

// finish sets the outcome of a request. If a write fails, its outcome is unknown, unless a member found the error while
// it applied the write.
//
// The outcome of a failed revocation or compaction is always unknown. When a connection breaks, etcd's client sends
// these requests again, and the second attempt may fail because the first one has succeeded.
func (o *Op) finish(err error, write bool) {
	o.Outcome = Done
	if err == nil {
		return
	}
	o.Err, o.Outcome = err.Error(), Refused
	o.Code = errorCode(err).String()
	o.Compacted = errors.Is(err, rpctypes.ErrCompacted)
	definite := errors.Is(err, rpctypes.ErrLeaseNotFound) || errors.Is(err, rpctypes.ErrNoSpace)
	definite = definite || o.Kind == Swap && errorCode(err) == codes.OutOfRange
	if write && (!definite || o.Kind == Revoke) {
		o.Outcome = Unknown
	}
}

func errorCode(err error) codes.Code {
	var known rpctypes.EtcdError
	switch {
	case errors.As(err, &known):
		return known.Code()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return status.FromContextError(err).Code()
	case strings.Contains(err.Error(), raft.ErrProposalDropped.Error()): // there is no leader; etcd gives this error no code
		return codes.Unavailable
	}
	return status.Code(err)
}

// Finish ends the load and completes the history. All faults must be healed. Every member is read once more, and every
// watcher of all keys catches up.
func (r *Run) Finish(ctx context.Context) (*History, error) {
	close(r.stopRequests)
	r.requests.Wait()
	err := r.settle(ctx)
	r.stopWatches()
	r.watches.Wait()
	if err == nil {
		err = r.compareHashes(ctx)
	}
	r.close()
	return r.rec.History(), err
}

// settle writes a final key, whose revision ends the log. If another revision follows, settle writes a new final key.
// This can happen when a lease expires or a delayed request arrives.
func (r *Run) settle(ctx context.Context) error {
	w := &worker{run: r, id: r.load.Clients + 1, client: r.clients[0], known: map[string]int64{}}
	for round := 0; ; round++ {
		if ctx.Err() != nil {
			return fmt.Errorf("other writes keep following the final one: %w", ctx.Err())
		}
		put := w.put(fmt.Sprintf("final-%d", round), 0)
		if put.Outcome != Done {
			continue
		}
		r.rec.final(put.Rev)
		if err := r.waitCollected(ctx, put.Rev); err != nil {
			return err
		}
		quiet := true
		for i := range r.clients {
			w.client = r.clients[i]
			get := w.read(&Op{Kind: Get}, "", clientv3.WithPrefix())
			quiet = quiet && get.Outcome == Done && get.Rev == put.Rev
		}
		w.client = r.clients[round%len(r.clients)]
		if quiet {
			return nil
		}
	}
}

func (r *Run) waitCollected(ctx context.Context, rev int64) error {
	for r.Collected() < rev {
		select {
		case <-r.advanced:
		case <-ctx.Done():
			var where []string
			for i, c := range r.collectors {
				where = append(where, fmt.Sprintf("%s at %d", r.endpoints[i].Name, c.next.Load()-1))
			}
			return fmt.Errorf("not all watchers have reached revision %d: %s: %w", rev, strings.Join(where, ", "), ctx.Err())
		}
	}
	return nil
}

// compareHashes compares the HashKV of members that have compacted at the same revision.
func (r *Run) compareHashes(ctx context.Context) error {
	hashes := map[int64]uint32{}
	for i, c := range r.clients {
		h, err := c.HashKV(ctx, r.endpoints[i].URL, r.rec.mu.history.Final)
		if err != nil {
			return err
		}
		if other, ok := hashes[h.CompactRevision]; ok && other != h.Hash {
			return fmt.Errorf("the members have different HashKVs at revision %d, compacted at %d", r.rec.mu.history.Final, h.CompactRevision)
		}
		hashes[h.CompactRevision] = h.Hash
	}
	return nil
}
