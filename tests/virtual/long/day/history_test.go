package day

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// change is the effect of one revision on one key.
type change struct {
	key, value string
	lease      int64
	deleted    bool
}

func (c change) String() string {
	if c.deleted {
		return "delete " + c.key
	}
	return fmt.Sprintf("put %s (%d bytes, lease %x)", c.key, len(c.value), c.lease)
}

// write is an acknowledged write.
type write struct {
	change
	revision     int64
	begun, ended time.Time
}

// history holds all changes of the keys, as reported by watchers and writers.
type history struct {
	mu        sync.Mutex
	changes   map[int64][]change
	reporters map[int64]string // name of the watcher that reported the revision first
	last      int64
	acked     []write
	// jumps maps the revision of each online restore to the older revision whose state it restored.
	jumps map[int64]int64
	// cancelledAt contains the compacted revision that each watcher received when an online restore cancelled it. This
	// must be the revision of the restore.
	cancelledAt map[string]int64
	events      int
	problem     string // the first problem that was found
}

func newHistory() *history {
	return &history{changes: map[int64][]change{}, reporters: map[int64]string{}, last: 1, jumps: map[int64]int64{}, cancelledAt: map[string]int64{}}
}

func (h *history) fail(format string, args ...any) {
	if h.problem == "" {
		h.problem = time.Now().UTC().Format("15:04:05 ") + fmt.Sprintf(format, args...)
	}
}

// Problem returns the first problem that was found, or an empty string.
func (h *history) Problem() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.problem
}

func (h *history) acknowledged(w write) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acked = append(h.acked, w)
}

// received records the changes that a watcher received for a revision. All watchers must receive the same changes.
func (h *history) received(who string, rev int64, changes []change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events++
	known, seen := h.changes[rev]
	if !seen {
		h.changes[rev], h.reporters[rev], h.last = changes, who, max(h.last, rev)
		return
	}
	if !slices.Equal(known, changes) {
		h.fail("watcher %s received %v for revision %d, but watcher %s received %v", who, changes, rev, h.reporters[rev], known)
	}
}

// follow watches all keys until ctx ends, through one member after another. Each stream must continue exactly where the
// previous one ended.
func (h *history) follow(ctx context.Context, who string, clients []watchClient, first int) {
	next := int64(2)
	for at := first; ctx.Err() == nil; at++ {
		h.watchOnce(ctx, who, clients[at%len(clients)], &next)
		pause(ctx, time.Second)
	}
}

// watchClient returns a client for watches through one member, which may be down.
type watchClient func() pb.WatchClient

func clientsOf(c *cluster.Cluster) []watchClient {
	var out []watchClient
	for _, m := range c.Members() {
		client := m.NewClient()
		out = append(out, func() pb.WatchClient { return pb.NewWatchClient(client.ActiveConnection()) })
	}
	return out
}

func (h *history) watchOnce(ctx context.Context, who string, client watchClient, next *int64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client().Watch(ctx)
	if err != nil {
		return
	}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: *next,
	}}})
	for err == nil {
		var resp *pb.WatchResponse
		if resp, err = stream.Recv(); err != nil {
			return
		}
		if resp.Canceled {
			h.cancelled(who, *next, resp)
			*next = max(*next, resp.CompactRevision+1)
			return
		}
		for len(resp.Events) > 0 {
			rev := resp.Events[0].Kv.ModRevision
			if rev != *next {
				h.mu.Lock()
				h.fail("watcher %s: want revision %d, received %d", who, *next, rev)
				h.mu.Unlock()
			}
			var changes []change
			for len(resp.Events) > 0 && resp.Events[0].Kv.ModRevision == rev {
				changes = append(changes, changeOf(resp.Events[0]))
				resp.Events = resp.Events[1:]
			}
			h.received(who, rev, changes)
			*next = rev + 1
		}
	}
}

// cancelled handles the cancellation of a watcher. The watchers of this test never lag, so only an online restore may
// cancel them, and only once.
func (h *history) cancelled(who string, next int64, resp *pb.WatchResponse) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if resp.CompactRevision < next || h.cancelledAt[who] != 0 {
		h.fail("watcher %s at revision %d was cancelled: %s, compacted at %d, earlier at %d", who, next, resp.CancelReason,
			resp.CompactRevision, h.cancelledAt[who])
	}
	h.cancelledAt[who] = resp.CompactRevision
}

// restored records the revision of an online restore, and the older revision whose state it restored. The watchers may
// already have been cancelled at this time.
func (h *history) restored(revision, older int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.jumps[revision] = older
}

// checkCancellations checks the effects of an online restore on the watchers: it must have cancelled all of them, with
// the revision of the restore.
func (h *history) checkCancellations() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for who, rev := range h.cancelledAt {
		if _, restored := h.jumps[rev]; !restored {
			h.fail("watcher %s was cancelled with the compacted revision %d, but the restores are %v", who, rev, h.jumps)
		}
	}
	if len(h.jumps) > 0 && len(h.cancelledAt) != 3 {
		h.fail("the restore cancelled only the watchers %v", h.cancelledAt)
	}
}

// hole reports whether an online restore skipped the revision, so that no write has it.
func (h *history) hole(rev int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, jump := h.jumps[rev]
	return h.changes[rev] == nil && !jump
}

func changeOf(e *mvccpb.Event) change {
	return change{key: string(e.Kv.Key), value: string(e.Kv.Value), lease: e.Kv.Lease, deleted: e.Type == mvccpb.Event_DELETE}
}

// State returns the state at a revision.
func (h *history) State(rev int64) map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stateLocked(rev)
}

func (h *history) stateLocked(rev int64) map[string]string {
	state, first := map[string]string{}, int64(2)
	for at, from := range h.jumps {
		if at <= rev && at >= first {
			state, first = h.stateLocked(from), at+1
		}
	}
	for r := first; r <= rev; r++ {
		for _, c := range h.changes[r] {
			if c.deleted {
				delete(state, c.key)
			} else {
				state[c.key] = c.value
			}
		}
	}
	return state
}

// At returns the value of a key at a revision.
func (h *history) At(key string, rev int64) (value string, exists bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for r := min(rev, h.last); r >= 2; r-- {
		if from, jump := h.jumps[r]; jump {
			r = from
		}
		for _, c := range h.changes[r] {
			if c.key == key {
				return c.value, !c.deleted
			}
		}
	}
	return "", false
}

// Last returns the newest revision that a watcher has received.
func (h *history) Last() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// checkAcknowledged checks that watchers have received every acknowledged write.
func (h *history) checkAcknowledged() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.acked {
		if !slices.Contains(h.changes[w.revision], w.change) {
			h.fail("%v was acknowledged at revision %d, but watchers received %v", w.change, w.revision, h.changes[w.revision])
		}
	}
}

// checkMoment returns an error if rev cannot have been the newest revision at the given time. The state at rev must
// include all writes that were acknowledged before that time, and no write that began later.
func (h *history) checkMoment(at time.Time, rev int64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.acked {
		switch {
		case w.ended.Before(at) && w.revision > rev:
			return fmt.Errorf("%v was acknowledged at %s with revision %d, but the revision at the later time %s is said to be %d", w.change,
				clock(w.ended), w.revision, clock(at), rev)
		case w.begun.After(at) && w.revision <= rev:
			return fmt.Errorf("%v began at %s and has revision %d, but the revision at the earlier time %s is said to be %d", w.change,
				clock(w.begun), w.revision, clock(at), rev)
		}
	}
	return nil
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05.000") }

// difference describes the differences between two states. It returns an empty string if they are equal.
func difference(got, want map[string]string) string {
	var out []string
	for k, v := range want {
		if g, ok := got[k]; !ok {
			out = append(out, k+" is missing")
		} else if g != v {
			out = append(out, fmt.Sprintf("%s is %.20q, want %.20q", k, g, v))
		}
	}
	for k := range got {
		if _, ok := want[k]; !ok {
			out = append(out, k+" is too much")
		}
	}
	slices.Sort(out)
	return strings.Join(out[:min(5, len(out))], "; ")
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}
