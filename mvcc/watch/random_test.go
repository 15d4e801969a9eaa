package watch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestRandomConsistency runs a writer, compactions, resets and clients. The clients read at different speeds, cancel
// watchers, and continue on new streams where they stopped. The test checks every response against the whole history:
//
//   - Each watcher gets all events of its keys in order, each once, with the right previous pairs, and never only a
//     part of a revision.
//   - Each response comes only after all events up to the revision in its header, or contains them.
//   - A watcher is cancelled only if the next revision that it needs has been compacted.
func TestRandomConsistency(t *testing.T) {
	seeds := uint64(40)
	if testing.Short() || virtual.RaceDetector {
		seeds = 8
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { runRandom(t, seed) })
		})
	}
}

func runRandom(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 7))
	store := newFakeStore()
	cfg := Config{
		QueueEntries: 1 + rng.IntN(20), FeedCommits: 1 + rng.IntN(40), CatchUpRevisions: 1 + rng.IntN(30),
		ProgressInterval: 100 * time.Millisecond,
	}
	memory := &fakeMemory{t: t, free: rng.Int64N(10_000)}
	if rng.IntN(2) == 0 {
		cfg.Memory, cfg.ReclaimAfter = memory, time.Duration(1+rng.IntN(5))*time.Millisecond
	}
	size := memory.free
	hub := NewHub(store, cfg)
	const writes = 1500
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var all []*randomClient
	for i := range 12 {
		c := &randomClient{
			t: t, hub: hub, store: store, rng: rand.New(rand.NewPCG(seed, uint64(100+i))), pause: time.Duration(i%4) * time.Millisecond,
		}
		all = append(all, c)
		clients.Go(func() { c.run(ctx) })
	}
	// Sometimes pause between commit and Notify, because a real store may be delayed at this point, too.
	for range writes {
		rev, events := store.commit(randomOps(rng)...)
		if rng.IntN(4) == 0 {
			time.Sleep(time.Duration(rng.IntN(1000)) * time.Microsecond)
		}
		hub.Notify(rev, events)
		switch rng.IntN(100) {
		case 0:
			store.Compact(rev - rng.Int64N(60))
		case 1:
			hub.Reset()
		case 2:
			time.Sleep(10 * time.Millisecond)
		}
		if err := hub.valid(); err != nil {
			t.Error(err)
		}
	}
	time.Sleep(time.Minute) // until the slowest client has read everything
	stop()
	clients.Wait()
	for i, c := range all {
		for id, r := range c.readers {
			if miss := store.expected(r.span, r.opt.NoPut, r.opt.NoDelete, r.next, store.Revision()); len(miss) > 0 {
				t.Errorf("client %d, watcher %d stopped at revision %d and misses %d events, the first of which is %s", i, id, r.next, len(miss), eventString(miss[0]))
			}
		}
	}
	hub.Close()
	s := hub.Stats()
	if s.Events == 0 {
		t.Error("the hub delivered no events")
	}
	if s.Events = 0; s != (Stats{}) || hub.holdings.overdraft.Load() != 0 || memory.free != size {
		t.Errorf("after Close: %+v; %d of %d bytes are free", s, memory.free, size)
	}
}

func randomOps(rng *rand.Rand) []op {
	ops := make([]op, 0, 4)
	for _, k := range rng.Perm(8)[:1+rng.IntN(4)*rng.IntN(2)] {
		ops = append(ops, op{key: string(rune('a' + k)), value: fmt.Sprint(rng.IntN(1000)), del: rng.IntN(4) == 0})
	}
	return ops
}

// randomClient is a client with its current stream.
type randomClient struct {
	t       *testing.T
	hub     *Hub
	store   *fakeStore
	rng     *rand.Rand
	pause   time.Duration // between responses
	stream  *Stream
	readers map[int64]*reader
	resume  []*reader // watchers to continue on the next stream
}

// reader is the client's state of one watcher.
type reader struct {
	opt     CreateOptions
	span    span
	next    int64 // the client has everything below this revision
	created bool
	gone    bool // cancelled by the client
}

func (c *randomClient) run(ctx context.Context) {
	c.connect()
	defer func() { c.stream.Close() }()
	for ctx.Err() == nil {
		if c.rng.IntN(200) == 0 {
			c.stream.Close()
			if _, err := c.stream.Next(ctx); !errors.Is(err, ErrClosed) {
				c.t.Errorf("Next on a closed stream: %v", err)
			}
			for _, r := range c.readers {
				c.resume = append(c.resume, r)
			}
			c.connect()
		}
		c.act()
		r, err := c.stream.Next(ctx)
		if err != nil {
			return // ctx has ended
		}
		c.read(&r)
		if c.pause > 0 {
			time.Sleep(time.Duration(c.rng.Int64N(int64(2 * c.pause))))
		}
	}
}

// connect opens a stream, and continues the watchers of the previous one.
func (c *randomClient) connect() {
	c.stream = c.hub.NewStream()
	c.readers = make(map[int64]*reader)
	resume := c.resume
	c.resume = nil
	for _, r := range resume {
		if !r.gone {
			r.opt.StartRev, r.opt.ID = r.next, 0
			c.create(r.opt)
		}
	}
}

// act creates or cancels a watcher, or requests progress.
func (c *randomClient) act() {
	switch n := c.rng.IntN(40); {
	case len(c.readers) == 0 || n == 0 && len(c.readers) < 6:
		c.create(c.randomOptions())
	case n == 1:
		for id, r := range c.readers {
			if !r.gone {
				// Cancel returns false if a compaction has already cancelled the watcher, but the client has not read
				// the response yet.
				r.gone = c.stream.Cancel(id)
			}
			break
		}
	case n < 5:
		c.stream.RequestProgress()
	}
}

func (c *randomClient) randomOptions() CreateOptions {
	key := func() []byte { return []byte{byte('a' + c.rng.IntN(8))} }
	opt := CreateOptions{
		Key: key(), PrevKV: c.rng.IntN(2) == 0, NoPut: c.rng.IntN(6) == 0, NoDelete: c.rng.IntN(6) == 0,
		ProgressNotify: c.rng.IntN(2) == 0,
	}
	switch c.rng.IntN(3) {
	case 0:
		opt.End = key()
	case 1:
		opt.End = []byte{0}
	}
	if c.rng.IntN(2) == 0 {
		opt.StartRev = max(1, c.store.Revision()-50+c.rng.Int64N(60))
	}
	return opt
}

func (c *randomClient) create(opt CreateOptions) {
	sp, err := newSpan(opt.Key, opt.End)
	id, rev, err2 := c.stream.Create(opt)
	if !errors.Is(err2, err) {
		c.t.Errorf("create %q %q: %v, want %v", opt.Key, opt.End, err2, err)
	}
	if err2 != nil {
		return
	}
	next := opt.StartRev
	if next == 0 {
		next = rev + 1
	}
	c.readers[id] = &reader{opt: opt, span: sp, next: next}
}

// read checks a response against the history.
func (c *randomClient) read(resp *Response) {
	if resp.WatchID == StreamWide {
		for id, r := range c.readers {
			if !r.gone && r.created {
				c.checkProgress(id, r, resp.Rev, "stream progress")
			}
		}
		return
	}
	r := c.readers[resp.WatchID]
	switch {
	case r == nil:
		c.t.Errorf("response for the unknown watcher %d", resp.WatchID)
	case resp.Created:
		if r.created {
			c.t.Errorf("watcher %d was created twice", resp.WatchID)
		}
		r.created = true
	case !r.created:
		c.t.Errorf("watcher %d got a response before the created one", resp.WatchID)
	case resp.Canceled:
		c.canceled(resp, r)
	case r.gone:
		c.t.Errorf("watcher %d got a response after the client had cancelled it: %s", resp.WatchID, responseString(resp))
	case resp.Progress():
		c.checkProgress(resp.WatchID, r, resp.Rev, "progress")
	default:
		c.events(resp, r)
	}
}

func (c *randomClient) canceled(resp *Response, r *reader) {
	delete(c.readers, resp.WatchID)
	switch {
	case resp.CompactRev == 0 && !r.gone:
		c.t.Errorf("watcher %d was cancelled, but not by the client", resp.WatchID)
	case resp.CompactRev != 0 && (resp.CompactRev <= r.next || resp.Rev != 0):
		c.t.Errorf("watcher %d at revision %d was cancelled by a compaction at %d; the header has revision %d", resp.WatchID, r.next, resp.CompactRev, resp.Rev)
	case resp.CompactRev != 0 && !r.gone:
		r.opt.StartRev, r.opt.ID = resp.CompactRev, 0
		c.create(r.opt)
	}
}

// checkProgress checks that the client has all events up to revision rev.
func (c *randomClient) checkProgress(id int64, r *reader, rev int64, what string) {
	if rev < r.next-1 {
		c.t.Errorf("%s for watcher %d, which is at revision %d, has revision %d", what, id, r.next, rev)
	}
	if miss := c.store.expected(r.span, r.opt.NoPut, r.opt.NoDelete, r.next, rev); len(miss) > 0 {
		c.t.Errorf("%s for watcher %d has revision %d, but the watcher did not get %s", what, id, rev, eventString(miss[0]))
	}
	r.next = rev + 1
}

func (c *randomClient) events(resp *Response, r *reader) {
	last := resp.Events[len(resp.Events)-1].Kv.ModRevision
	want := c.store.expected(r.span, r.opt.NoPut, r.opt.NoDelete, r.next, last)
	same := slices.EqualFunc(resp.Events, want, func(a, b *mvccpb.Event) bool { return a.Type == b.Type && a.Kv == b.Kv })
	if !same {
		c.t.Errorf("watcher %d at revision %d got %s; want %d events from revision %d to %d", resp.WatchID, r.next, responseString(resp), len(want), r.next, last)
	}
	if resp.Rev < last || resp.Rev > c.store.Revision() {
		c.t.Errorf("watcher %d: the header has revision %d, but the events go up to %d", resp.WatchID, resp.Rev, last)
	}
	if miss := c.store.expected(r.span, r.opt.NoPut, r.opt.NoDelete, last+1, resp.Rev); len(miss) > 0 {
		c.t.Errorf("watcher %d: the header has revision %d, but the watcher did not get %s", resp.WatchID, resp.Rev, eventString(miss[0]))
	}
	r.next = resp.Rev + 1 // some clients continue after the revision in the header
	for _, ev := range resp.Events {
		c.checkPrev(ev, r.opt.PrevKV)
	}
}

func (c *randomClient) checkPrev(ev *mvccpb.Event, wanted bool) {
	c.store.mu.Lock()
	defer c.store.mu.Unlock()
	prev := c.store.at(string(ev.Kv.Key), ev.Kv.ModRevision-1)
	compacted := ev.Kv.ModRevision-1 < c.store.compact
	if ev.PrevKv != prev && (wanted && !compacted || ev.PrevKv != nil) {
		c.t.Errorf("%s: previous pair %v, want %v", eventString(ev), ev.PrevKv, prev)
	}
}
