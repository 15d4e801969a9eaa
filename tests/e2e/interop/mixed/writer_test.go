package mixed

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
)

const (
	patience = 4 * time.Minute
	// writerKeys is the number of keys that are written.
	writerKeys = 4
	// writerPause is the average time between two writes. enoughWrites is the number of further writes that must succeed to
	// show that the cluster works.
	writerPause, enoughWrites = 80 * time.Millisecond, 3
)

// writer puts increasing numbers until the test ends, through any member that answers.
type writer struct {
	*writes.Counters
	t       *testing.T
	cluster *proc.Cluster
	watched atomic.Int64 // the newest revision that the watcher of all keys has received
}

func startWriter(t *testing.T, c *proc.Cluster) *writer {
	t.Helper()
	watchLogs(t, c)
	client := c.Client()
	w := &writer{Counters: writes.StartCounters(t, writerKeys, writerKeys*writerPause, client), t: t, cluster: c}
	var watching sync.WaitGroup
	watching.Go(func() { w.watch(t.Context(), client) })
	t.Cleanup(watching.Wait)
	return w
}

// watch watches all keys. No revision may be missing, because each write creates one.
func (w *writer) watch(ctx context.Context, client *clientv3.Client) {
	for resp := range client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(2)) {
		for _, e := range resp.Events {
			// One revision can delete several keys, if they had the same lease.
			last := w.watched.Swap(e.Kv.ModRevision)
			if next := max(last, 1) + 1; e.Kv.ModRevision != next && e.Kv.ModRevision != last {
				w.t.Errorf("a watcher received revision %d, want %d", e.Kv.ModRevision, next)
			}
		}
	}
}

// awaitWrites waits until further writes have succeeded.
func awaitWrites(t *testing.T, counters *writes.Counters, step string) {
	t.Helper()
	before := counters.Count()
	wait.Until(t, step+": writes continue", func() bool { return counters.Count() > before+enoughWrites })
}

// check waits for further writes. It then checks that all members have the same history with all acknowledged writes,
// and that the watcher has received all of them.
func (w *writer) check(step string) {
	w.t.Helper()
	awaitWrites(w.t, w.Counters, step)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var revision int64
	hashes, lists := map[string]uint32{}, map[string]bool{}
	for _, m := range w.cluster.Members {
		client := m.Client()
		defer client.Close()
		w.Check(step+": "+m.Name, client)
		resp, err := client.Get(ctx, writes.Key(0))
		if err != nil {
			w.t.Fatalf("%s: reading from %s: %v", step, m.Name, err)
		}
		if revision == 0 {
			revision = resp.Header.Revision
		}
		hash, err := client.HashKV(ctx, m.ClientURL, revision)
		if err != nil {
			w.t.Fatalf("%s: hash of %s at revision %d: %v", step, m.Name, revision, err)
		}
		hashes[m.Name] = hash.Hash
		list, err := client.MemberList(ctx)
		if err != nil {
			w.t.Fatalf("%s: members according to %s: %v", step, m.Name, err)
		}
		lists[fmt.Sprint(list.Members)] = true
	}
	if len(lists) != 1 {
		w.t.Fatalf("%s: the member lists differ: %v", step, slices.Collect(maps.Keys(lists)))
	}
	if len(slices.Compact(slices.Sorted(maps.Values(hashes)))) != 1 {
		w.t.Fatalf("%s: the histories differ at revision %d: %v", step, revision, hashes)
	}
	wait.Until(w.t, step+": the watcher has caught up", func() bool { return w.watched.Load() >= revision })
}

// shareEntries writes from many concurrent clients, so that members of Upkeep combine writes into one log entry if the
// log permits it. A write that is lost in a leader change is repeated.
func shareEntries(t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := c.Client()
	var writing sync.WaitGroup
	for n := range 50 {
		writing.Go(func() {
			for i := range 10 {
				_, err := client.Put(ctx, fmt.Sprintf("shared%d", n), strconv.Itoa(i))
				for err != nil && ctx.Err() == nil {
					_, err = client.Put(ctx, fmt.Sprintf("shared%d", n), strconv.Itoa(i))
				}
				if err != nil {
					t.Errorf("a concurrent write: %v", err)
				}
			}
		})
	}
	writing.Wait()
}
