package day

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// day is a cluster during one day.
type day struct {
	t        *testing.T
	c        *cluster.Cluster
	rng      *rand.Rand
	load     *load
	overseer *overseer
	keeper   *keeper
	// largest is the size of the largest database file that any member had.
	largest int64
}

// TestDay simulates one day, or as many as fit into UPKEEP_TEST_SECONDS.
func TestDay(t *testing.T) {
	length := longrun.Length(t, 0)
	seed, only := longrun.Seed(t)
	for end := time.Now().Add(length); ; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			// This directory is created outside of the bubble, so it is deleted only after the members in the bubble
			// have ended.
			repository := t.TempDir()
			virtual.Test(t, func(t *testing.T) { live(t, seed, repository) })
		})
		if t.Failed() || only || !time.Now().Before(end) {
			return
		}
	}
}

func live(t *testing.T, seed uint64, repository string) {
	d := &day{t: t, rng: rand.New(rand.NewPCG(seed, 0))}
	d.c = cluster.Start(t, cluster.Seed(seed), cluster.Heartbeat(5*time.Second), cluster.Quota(quotaBytes),
		cluster.Retention(retention), cluster.DefragRule(defragRule), cluster.Upkeep(func(u *config.Upkeep) {
			u.DefragMinInterval, u.Window, u.RecoverNoSpace, u.CheckInterval = minInterval, defragWindow, true, checkInterval
			u.DefragMoveLeader = seed%2 == 0
		}), cluster.Configure(func(c *config.Config) {
			c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 500, 100, -int64(seed%2)
		}), backedUp(repository, seed%3 == 0))
	d.keeper = newKeeper(t, repository)
	d.overseer = oversee(d.c, d.keeper.checkRepository)
	d.load = newLoad(d.c, seed, 2*time.Minute)
	// Stop the load and the overseer before the cluster. Cleanup functions run in reverse order, so this one runs
	// first.
	t.Cleanup(func() {
		d.load.stop()
		d.overseer.stop()
	})
	start := time.Now()
	d.episodes()
	d.pass(time.Until(start.Add(24 * time.Hour)))
	d.evening()
}

// episodes plays all episodes in a random order, with quiet hours in between.
func (d *day) episodes() {
	all := []struct {
		name string
		play func()
	}{
		{"a member is down for an hour", d.memberDown},
		{"the quota runs full", d.noSpace},
		{"a bit turns over", d.flippedBit},
		{"leadership moves", d.leaderMoves},
		{"the leader dies", d.leaderDies},
		{"a member is cut off", d.cutOff},
		{"a member dies at its task", d.dieAtWork},
		{"the cluster goes back", d.restoreOnline},
	}
	d.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	d.pass(20 * time.Minute)
	for _, e := range all {
		begun := time.Now()
		d.churn()
		d.pass(time.Duration(d.rng.Int64N(int64(time.Hour))))
		d.t.Logf("%s %s", clock(time.Now()), e.name)
		e.play()
		d.pass(time.Until(begun.Add(130 * time.Minute)))
	}
}

// pass lets time pass, and checks the members every 15 minutes.
func (d *day) pass(left time.Duration) {
	d.t.Helper()
	for left > 0 {
		step := min(left, 15*time.Minute)
		time.Sleep(step)
		left -= step
		d.check()
	}
}

// check fails the test if a problem was found.
func (d *day) check() {
	d.t.Helper()
	if problem := d.load.history.Problem(); problem != "" {
		d.t.Fatal(problem)
	}
	for _, problem := range d.overseer.Problems() {
		d.t.Error(problem)
	}
	if d.t.Failed() {
		d.t.Fatalf("events:\n%s", d.c.EventLines(d.c.Events(0)))
	}
	for _, m := range d.c.Members() {
		if s := m.Server(); s != nil {
			d.largest = max(d.largest, s.Figures().File)
		}
	}
}

// churn writes a few megabytes and deletes them, so that there is data to compact and to defragment.
func (d *day) churn() {
	rev := d.fill(64, func(i int) string { return fmt.Sprint("churn/", i) })
	if rev == 0 {
		return // the quota is exceeded
	}
	for i := range 64 {
		d.delete(fmt.Sprint("churn/", i))
	}
}

func (d *day) memberDown() {
	m := d.c.Follower()
	d.kill(m)
	d.pass(time.Hour)
	d.restart(m)
}

func (d *day) leaderMoves() {
	for range 3 {
		d.c.MoveLeader(d.c.Follower())
		d.pass(time.Duration(d.rng.Int64N(int64(20 * time.Minute))))
	}
}

func (d *day) leaderDies() {
	m := d.c.Leader()
	d.kill(m)
	d.pass(time.Duration(d.rng.Int64N(int64(10 * time.Minute))))
	d.restart(m)
}

func (d *day) cutOff() {
	m := d.c.Members()[d.rng.IntN(3)]
	d.overseer.setDown(m, true)
	d.c.Partition(m)
	d.pass(20 * time.Minute)
	d.overseer.setDown(m, false)
	d.c.Heal()
	d.c.WaitApplied()
}

// dieAtWork kills a member during a maintenance task.
func (d *day) dieAtWork() {
	m := d.c.Follower()
	m.SlowDisk(10 * time.Second)
	run := d.startRun(schedulepb.Kind_DEFRAG, m)
	d.c.WaitFor(10*time.Minute, "the task to begin", func() bool {
		open := d.c.Leader().OpenTask()
		return open.GetRun() == run && open.GetReports() > 0 && m.AtWork()
	})
	d.kill(m)
	m.SlowDisk(0)
	d.pass(time.Duration(d.rng.Int64N(int64(10 * time.Minute))))
	d.restart(m)
	d.waitRun(run)
}

// noSpace exceeds the quota with old revisions, which may be compacted after an hour. The members must then recover on
// their own.
func (d *day) noSpace() {
	if d.fill(4*quotaBytes/valueBytes, func(int) string { return "filler" }) != 0 {
		d.t.Fatal("no write exceeded the quota")
	}
	// Members apply alarms at different times. Wait until all of them have the alarm, and then until none has it any
	// more. Only then does every member accept writes.
	raised := func(m *cluster.Member) bool { return len(m.Server().Alarms()) > 0 }
	cleared := func(m *cluster.Member) bool { return !raised(m) }
	d.c.Wait("the alarm on all members", func() bool { return !slices.ContainsFunc(d.c.Members(), cleared) })
	d.c.WaitFor(3*time.Hour, "the members to get out of NOSPACE", func() bool { return !slices.ContainsFunc(d.c.Members(), raised) })
	d.c.Put("room", "again")
	d.check()
}

// flippedBit damages the file of a follower. The members must detect the damage within the check interval. The test
// then rebuilds the member, as an operator would.
func (d *day) flippedBit() {
	m := d.c.Follower()
	value := fmt.Sprintf("precious-%d.", d.rng.Int64())
	d.c.Put(rottenKey, value)
	resume := d.load.pauseWriters()
	m.DamageValue(value)
	resume()
	d.c.WaitFor(checkInterval+time.Hour, "the flipped bit to be found", func() bool {
		alarms := d.c.Leader().Server().Alarms()
		return len(alarms) == 1 && alarms[0].MemberID == m.Server().ID() && int32(alarms[0].Alarm) == int32(pb.AlarmType_CORRUPT)
	})
	d.overseer.setCorrupt(m)
	d.pass(10 * time.Minute)
	d.waitRun(d.startRun(schedulepb.Kind_REBUILD, m, &schedulepb.Parameter{Name: "disarm", Value: "true"}))
	d.overseer.setCorrupt(nil)
	m.WaitAlarm(pb.AlarmType_CORRUPT, false)
	m.Repaired()
}

// restoreOnline restores the running cluster at a revision of the last hour.
func (d *day) restoreOnline() {
	resume := d.load.pauseWriters()
	defer resume()
	d.c.WaitApplied()
	leader, h := d.c.Leader(), d.load.history
	d.c.Wait("the watchers to be level", func() bool { return h.Last() >= leader.Server().Revision() })
	to := h.Last() - 1 - d.rng.Int64N(max(1, min(50, h.Last()-leader.Server().CompactRevision()-2)))
	result, err := d.c.Members()[d.rng.IntN(3)].Server().RestoreOnline(d.t.Context(), server.RestoreOnlineOptions{ToRevision: to})
	if err != nil {
		d.t.Fatalf("restoring revision %d: %v", to, err)
	}
	h.restored(result.Revision, result.Restored)
	for _, m := range d.c.Members() {
		if diff := difference(d.read(m), h.State(result.Revision)); diff != "" {
			d.t.Fatalf("%s after restoring revision %d: %s", m.Name, to, diff)
		}
	}
}

// evening compares the final state with the expected one.
func (d *day) evening() {
	d.check()
	d.load.stop()
	d.c.WaitApplied()
	d.c.CheckHashes()
	d.load.history.checkAcknowledged()
	d.load.history.checkCancellations()
	d.checkMembers()
	if problem := d.load.history.Problem(); problem != "" {
		d.t.Error(problem)
	}
	d.overseer.mu.Lock()
	defer d.overseer.mu.Unlock()
	for kind, atLeast := range map[schedulepb.Kind]int{
		schedulepb.Kind_DEFRAG: 6, schedulepb.Kind_BACKUP: 40, schedulepb.Kind_CHECK: 6, schedulepb.Kind_REBUILD: 1, schedulepb.Kind_RECOVER: 1,
	} {
		if d.overseer.done[kind] < atLeast {
			d.t.Errorf("%s was done %d times, want at least %d:\n%s", kind, d.overseer.done[kind], atLeast, d.c.EventLines(d.c.Events(0)))
		}
	}
	restored := d.keeper.restores(d, 6)
	d.t.Logf("%d requests, %d refused, %d reads at old revisions, %d revisions, %d watched; tasks %v, results %v; %d restores, largest file %d bytes",
		d.load.requests.Load(), d.load.refused.Load(), d.load.reads.Load(), d.load.history.Last(), d.load.history.events,
		d.overseer.done, d.overseer.results, restored, d.largest)
}

// checkMembers compares the state of every member with the history, and checks that its files are not too large.
func (d *day) checkMembers() {
	d.t.Helper()
	want := d.load.history.State(d.load.history.Last())
	for _, m := range d.c.Members() {
		got := d.read(m)
		if diff := difference(got, want); diff != "" {
			d.t.Errorf("%s: %s", m.Name, diff)
		}
		if _, held := got[heldKey]; !held {
			d.t.Errorf("%s: the key of a lease that was kept alive is missing", m.Name)
		}
		f := m.Server().Figures()
		if f.File > quotaBytes+4<<20 || f.InUse > quotaBytes/2 {
			d.t.Errorf("%s: the database has %d bytes, but only %d are in use", m.Name, f.File, f.InUse)
		}
		if n := len(m.LogFiles()); n > 8 {
			d.t.Errorf("%s: the log has %d segments", m.Name, n)
		}
		entries, _ := os.ReadDir(filepath.Dir(m.DatabaseFile()))
		for _, e := range entries {
			if info, err := e.Info(); err == nil && info.Mode().IsRegular() && e.Name() != "db" && info.Size() > 1<<20 {
				d.t.Errorf("%s: the temporary file %s with %d bytes was not removed", m.Name, e.Name(), info.Size())
			}
		}
	}
}
