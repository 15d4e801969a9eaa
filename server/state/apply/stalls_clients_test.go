package apply

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// checkingClients read, hash, watch and defragment a member. They stall at random, and compare their results with
// those of the undisturbed member.
type checkingClients struct {
	t        *testing.T
	log      *randomLog
	dice     *dice
	covered  *coverage
	watchers []*checkingWatcher
	// rebuilds counts the rebuilds that have begun. A rebuild may cancel watchers.
	rebuilds atomic.Int64

	// These fields are set by connect.
	member  *Machine
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// checkingWatcher watches the keys in [key, end). After a restart of the member, it continues at its position.
type checkingWatcher struct {
	key, end     string
	stallPercent int64
	next         int64 // the first revision that it has not received
}

func newCheckingClients(t *testing.T, log *randomLog, d *dice, covered *coverage) *checkingClients {
	return &checkingClients{t: t, log: log, dice: d, covered: covered, watchers: []*checkingWatcher{
		{key: "k", end: "l", next: 1},
		{key: "k", end: "l", stallPercent: 30, next: 1},
		{key: "k100", end: "k110", stallPercent: 5, next: 1},
		{key: "k2", end: "k3", stallPercent: 60, next: 1},
	}}
}

// connect starts all clients. They run until disconnect.
func (c *checkingClients) connect(member *Machine) {
	ctx, cancel := context.WithCancel(c.t.Context())
	c.member, c.cancel = member, cancel
	for _, w := range c.watchers {
		c.running.Go(func() { c.watch(ctx, w) })
	}
	for _, request := range []func(context.Context){c.checkRead, c.checkHash, c.defragment} {
		c.running.Go(func() {
			for routine.Sleep(ctx, 2*time.Millisecond) == nil {
				request(ctx)
			}
		})
	}
}

func (c *checkingClients) disconnect() {
	c.cancel()
	c.running.Wait()
}

// checkRead reads all pairs at the current revision or a recent one.
func (c *checkingClients) checkRead(ctx context.Context) {
	rev := int64(0)
	if c.dice.below(2) == 0 {
		rev = max(0, c.member.Store.Revision()-c.dice.below(20))
	}
	txn, err := c.member.Store.Read(rev)
	if err != nil {
		return // the revision is compacted
	}
	defer txn.Close()
	c.dice.stall(20, 40*time.Millisecond)
	switch sum, err := sumOfPairs(ctx, txn); {
	case err == nil && sum != c.log.sums[txn.Rev()]:
		c.t.Errorf("a read has returned wrong pairs at revision %d", txn.Rev())
	case err == nil:
		c.covered.add("reads", 1)
	case ctx.Err() == nil && !errors.Is(err, mvcc.ErrCompacted):
		c.t.Errorf("a read at revision %d: %v", txn.Rev(), err)
	}
}

// checkHash hashes the history. If a compaction overtakes the call, the undisturbed member may have no such hash.
func (c *checkingClients) checkHash(ctx context.Context) {
	got, err := c.member.Store.ReadHashKV(ctx, 0)
	want, known := c.log.hashes[hashedRange{got.CompactRevision, got.HashRevision}]
	switch {
	case err == nil && known && got.Hash != want:
		c.t.Errorf("the hash is %+v, want %d", got, want)
	case err == nil && known:
		c.covered.add("hashes", 1)
	case err != nil && ctx.Err() == nil && !errors.Is(err, mvcc.ErrCompacted):
		c.t.Errorf("a hash: %v", err)
	}
}

func (c *checkingClients) defragment(ctx context.Context) {
	c.dice.stall(100, 60*time.Millisecond)
	stall := func(string, int64, int64) { c.dice.stall(30, 20*time.Millisecond) }
	switch _, err := c.member.Backend.Defrag(ctx, backend.DefragOptions{Progress: stall}); {
	case err == nil:
		c.covered.add("defragmentations", 1)
	case ctx.Err() == nil && !errors.Is(err, backend.ErrReplaced) && !errors.Is(err, backend.ErrBusy):
		c.t.Errorf("a defragmentation: %v", err)
	}
}

// watch follows the keys of w until ctx ends. It creates the watcher again whenever it is cancelled.
func (c *checkingClients) watch(ctx context.Context, w *checkingWatcher) {
	s := c.member.Hub.NewStream()
	defer s.Close()
	for ctx.Err() == nil && !c.t.Failed() {
		rebuilds := c.rebuilds.Load()
		options := watch.CreateOptions{Key: []byte(w.key), End: []byte(w.end), StartRev: w.next}
		if _, _, err := s.Create(options); err != nil {
			c.t.Error(err)
			return
		}
		compacted, cancelled := c.receive(ctx, s, w)
		if !cancelled {
			return
		}
		if compacted <= w.next && c.rebuilds.Load() == rebuilds {
			c.t.Errorf("a watcher at revision %d was cancelled by the compaction at %d", w.next, compacted)
		}
		w.next = max(w.next, compacted)
		c.covered.add("cancelled watchers", 1)
	}
}

// receive checks the responses of a watcher, until it is cancelled or ctx ends.
func (c *checkingClients) receive(
	ctx context.Context, s *watch.Stream, w *checkingWatcher,
) (compacted int64, cancelled bool) {
	for !c.t.Failed() {
		c.dice.stall(w.stallPercent, 30*time.Millisecond)
		if c.dice.below(4) == 0 {
			s.RequestProgress()
		}
		switch r, err := s.Next(ctx); {
		case err != nil:
			return 0, false
		case r.Canceled:
			return r.CompactRev, true
		case !r.Created:
			c.checkEvents(w, r.Rev, r.Events)
		}
	}
	return 0, false
}

// checkEvents checks that a response has all events of w up to a revision. A progress notification has none.
func (c *checkingClients) checkEvents(w *checkingWatcher, upTo int64, got []*mvccpb.Event) {
	var want []*mvccpb.Event
	for rev := w.next; rev <= upTo; rev++ {
		if c.log.skipped[rev] {
			c.t.Errorf("a watcher has passed the online restore at revision %d", rev)
		}
		for _, e := range c.log.events[rev] {
			if key := string(e.Kv.Key); w.key <= key && key < w.end {
				want = append(want, e)
			}
		}
	}
	same := func(a, b *mvccpb.Event) bool { return proto.Equal(a, b) }
	if upTo < w.next-1 || !slices.EqualFunc(got, want, same) {
		c.t.Errorf("a watcher at revision %d got %d events up to %d, want %d", w.next, len(got), upTo, len(want))
	}
	w.next = upTo + 1
	c.covered.add("events", len(got))
	if len(got) == 0 {
		c.covered.add("progress notifications", 1)
	}
}
