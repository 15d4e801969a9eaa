package simulation

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// The maintenance policy of a day.
const (
	defragRule     = "free > 2MiB && fragmented > 45%"
	defragInterval = 2 * time.Hour
	defragWindow   = "daily 01:00-11:00 UTC; daily 13:00-23:30 UTC"
	checkInterval  = 2 * time.Hour
	fullInterval   = 6 * time.Hour
	incrementEvery = 30 * time.Minute
	keepFull       = 3
	dayQuotaBytes  = 12 << 20
)

// heldKey is attached to a lease that is kept alive all day.
const heldKey = "held"

// day is a run in which three members maintain themselves for 24 hours. In addition to the invariants, it checks that
//
//   - every maintenance task was allowed to begin when it did; see day_tasks_test.go;
//   - the repository keeps the right backups, and restores any time and revision; see day_backups_test.go;
//   - only the online restore cancels the watchers, and a lease that is kept alive does not end;
//   - the files of the members are not too large at the end.
type day struct {
	*run
	overseer *overseer
	keeper   *keeper
	// restoredAt is the revision at which the online restore has continued.
	restoredAt int64
}

func (r *run) day(plan replay.Plan) *linearizability.History {
	r.pace = pace{
		heartbeat: 5 * time.Second, length: 24 * time.Hour, pause: 10 * time.Minute, patience: 90 * time.Second,
		retention: time.Hour,
	}
	d := &day{run: r, keeper: &keeper{backups: r.newBackups()}}
	r.start(plan.Seed, d.options(1+plan.Seed/longCycle))
	d.overseer = oversee(r, d.keeper.checkRepository)
	// Each taster would keep one more copy of all large values in the history.
	r.load = startLoad(r.t, r.c, plan.Seed, r.pace, r.omittedClients(plan)|allTasters, 32<<10)
	r.load.KeepLease(heldKey)

	end := time.Now().Add(r.pace.length)
	d.pass(20 * time.Minute)
	r.playEpisodes(plan, d.episodes(), 1, d.play)
	d.pass(time.Until(end))

	d.overseer.stop()
	if plan.Only == nil {
		d.overseer.expectDone(map[schedulepb.Kind]int{
			schedulepb.Kind_DEFRAG: 6, schedulepb.Kind_BACKUP: 40, schedulepb.Kind_CHECK: 6,
			schedulepb.Kind_REBUILD: 1, schedulepb.Kind_RECOVER: 1,
		})
	}
	r.c.CheckHashes()
	for _, m := range r.c.Members() {
		d.checkHeldKey(m)
		d.checkSizes(m)
	}
	h := r.conclude()
	d.checkCancellations(h)
	d.restoreAtRandom(h)
	return h
}

// options returns the options for the cluster of the nth day.
func (d *day) options(n uint64) []cluster.Option {
	return []cluster.Option{
		cluster.Quota(dayQuotaBytes), cluster.Retention(d.pace.retention), cluster.DefragRule(defragRule),
		d.keeper.clients(),
		cluster.Configure(func(c *config.Config) {
			c.SnapshotCount = 500
			c.SnapshotCatchUpEntries = 100
		}),
		cluster.Upkeep(func(u *config.Upkeep) {
			u.KeepLogBytes = -int64(n % 2)
			u.DefragMinInterval = defragInterval
			u.DefragMoveLeader = n%2 == 0
			u.Window = defragWindow
			u.RecoverNoSpace = true
			u.CheckInterval = checkInterval
			u.BackupTo = d.keeper.location
			u.BackupFullInterval = fullInterval
			u.BackupIncrementalInterval = incrementEvery
			u.BackupKeepCount = keepFull
			u.BackupCompress = n%3 == 0
		}),
	}
}

// play plays an episode at a random time within 130 minutes. Before it, there is data to compact and to defragment.
func (d *day) play(episode func()) {
	end := time.Now().Add(130 * time.Minute)
	d.churn()
	d.pass(d.upTo(time.Hour))
	episode()
	d.pass(time.Until(end))
}

// pass lets time pass, and checks the invariants every 15 minutes.
func (d *day) pass(left time.Duration) {
	d.t.Helper()
	for left > 0 {
		step := min(left, 15*time.Minute)
		time.Sleep(step)
		left -= step
		d.check()
		if d.t.Failed() {
			d.t.Fatalf("events:\n%s", d.c.EventLines(d.c.Events(0)))
		}
	}
}

func (d *day) checkHeldKey(m *cluster.Member) {
	kvs, err := d.load.readAll(m, 0)
	d.must(err)
	if !slices.ContainsFunc(kvs, func(kv *mvccpb.KeyValue) bool { return string(kv.Key) == heldKey }) {
		d.t.Errorf("%s: the key of a lease that was kept alive is missing", m.Name)
	}
}

func (d *day) checkSizes(m *cluster.Member) {
	if f := m.Server().Figures(); f.File > dayQuotaBytes+4<<20 || f.InUse > dayQuotaBytes/2 {
		d.t.Errorf("%s: the database has %d bytes, of which %d are in use", m.Name, f.File, f.InUse)
	}
	if n := len(m.LogFiles()); n > 8 {
		d.t.Errorf("%s: the log has %d segments", m.Name, n)
	}
	entries, err := os.ReadDir(filepath.Dir(m.DatabaseFile()))
	d.must(err)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && e.Name() != "db" && info.Size() > 1<<20 {
			d.t.Errorf("%s: the temporary file %s with %d bytes was not removed", m.Name, e.Name(), info.Size())
		}
	}
}

// checkCancellations checks that the online restore has canceled the watcher of each endpoint once. They never lag by
// more than the retention, so nothing else may cancel them.
func (d *day) checkCancellations(h *linearizability.History) {
	var want []int64
	if d.restoredAt != 0 {
		want = []int64{d.restoredAt}
	}
	canceledAt := map[string][]int64{}
	for _, w := range h.Watches {
		revisions := canceledAt[w.Watcher]
		for _, b := range w.Batches {
			if b.Compacted != 0 {
				revisions = append(revisions, b.Compacted)
			}
		}
		canceledAt[w.Watcher] = revisions
	}
	for watcher, got := range canceledAt {
		if !slices.Equal(got, want) {
			d.t.Errorf("the watcher of %s was canceled with the compacted revisions %v, want %v", watcher, got, want)
		}
	}
}

// timeOfDay formats a time for a message.
func timeOfDay(t time.Time) string { return t.UTC().Format("15:04:05.000") }
