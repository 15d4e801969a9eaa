package maintenance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/uneven"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestWritesThatFit keeps the data and the history of the window just below 80 % of the quota, with bursts and a member
// that comes and goes. No write may fail, and each member must predict the result of a defragmentation.
func TestWritesThatFit(t *testing.T) {
	first, single := longrun.Seed(t)
	end := virtual.RealTime() + longrun.Length(t, 0)
	for seed := first; !t.Failed() && (seed < first+uneven.Kinds || virtual.RealTime() < end); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { writeWhatFits(t, seed) })
		})
		if single {
			break
		}
	}
}

func writeWhatFits(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 2))
	window := time.Duration(5+rng.IntN(10)) * time.Second
	c := cluster.Start(t, cluster.Seed(seed), cluster.Quota(smallQuota), cluster.Retention(window),
		cluster.Heartbeat(500*time.Millisecond), cluster.LogSegments(1<<20), cluster.Upkeep(recovers))
	for _, m := range c.Members() {
		m.SlowDisk(time.Duration(rng.IntN(20)) * time.Millisecond)
	}
	data := uneven.New(seed, smallQuota*(15+rng.Int64N(30))/100)
	budget := uneven.Budget{Bytes: smallQuota * 80 / 100, Window: window}
	away := c.Follower()
	for written := int64(0); written < 2*smallQuota; {
		switch chance := rng.IntN(40); {
		case chance == 0 && away.Running():
			away.Kill()
		case chance == 0:
			away.Restart()
		case chance == 1: // the next writes are a burst
			time.Sleep(window / 2)
		}
		through := c.Member(rng.IntN(3))
		if !through.Running() {
			continue
		}
		w := data.Next()
		if err := budget.Send(t.Context(), through.Client(), w); err != nil {
			t.Fatalf("through %s, after %d bytes: %v\n%v", through.Name, written, err, through.Server().Figures())
		}
		written += w.Bytes
	}
	if !away.Running() {
		away.Restart()
	}
	time.Sleep(window + 15*time.Second) // until the leases have expired, and the history is compacted
	for _, m := range c.Members() {
		before := m.Server().Figures()
		m.Defrag()
		predicted, after := before.Account.Packed, m.Status().DbSize
		// A new file also has about a dozen free pages, which matter only at this size.
		if before.NoSpace || before.File > smallQuota || math.Abs(float64(predicted-after)) > float64(after/10+48<<10) {
			t.Errorf("%s has %d bytes after a defragmentation, and had %v", m.Name, after, before)
		}
	}
}

// fillUp writes 100 KB per step until a write fails or twice the quota is written. It uses the given number of keys.
func fillUp(t *testing.T, c *cluster.Cluster, keys int, step time.Duration) (err error) {
	for i := 0; err == nil && i < 2*smallQuota/100_000; i++ {
		_, err = c.Leader().Client().Put(t.Context(), fmt.Sprint("reports/", i%keys), strings.Repeat("v", 100_000))
		time.Sleep(step)
	}
	return err
}

func TestFullDatabaseIsNotCopied(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.Upkeep(recovers))
		err := fillUp(t, c, 1000, time.Second)
		tasks := c.Leader().Maintenance().TaskSequence
		time.Sleep(10 * time.Minute)
		if err == nil || len(c.Alarms()) == 0 || c.Leader().Maintenance().TaskSequence > tasks {
			t.Errorf("%v, after these events:\n%s", err, c.EventLines(c.Events(0)))
		}
	})
}

func TestNoRoomIsMadeInAPause(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.Upkeep(recovers),
			cluster.Configure(func(c *config.Config) { c.AutoCompaction.Revisions = 1 }))
		if err := fillUp(t, c, 1, 0); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Leader().UpkeepClient().Pause(t.Context(), &upkeeppb.PauseRequest{}); err != nil {
			t.Fatal(err)
		}
		if err := fillUp(t, c, 1, 0); err == nil || len(c.Alarms()) == 0 {
			t.Errorf("during the pause: %v, and no alarm", err)
		}
	})
}

func TestRecoveryWithAMemberDown(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(smallQuota), cluster.Retention(time.Minute), cluster.Upkeep(recovers))
		if fillUp(t, c, 1, 200*time.Millisecond) == nil {
			t.Fatal("a burst of twice the quota was accepted")
		}
		away := c.Follower()
		away.Kill()
		time.Sleep(3 * time.Minute)
		c.Put("without", "one member")
		away.Restart()
		if _, err := away.Client().Put(t.Context(), "k", strings.Repeat("v", 500_000)); err != nil {
			t.Errorf("through the member that has returned with a full file: %v", err)
		}
	})
}

func TestMinRetention(t *testing.T) {
	for least, fits := range map[time.Duration]bool{10 * time.Second: true, time.Minute: false} {
		virtual.Test(t, func(t *testing.T) {
			c := cluster.Start(t, cluster.Quota(smallQuota), cluster.Retention(time.Hour),
				cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace, u.MinRetention = true, least }))
			err := fillUp(t, c, 1, time.Second)
			events, s := c.EventLines(c.Events(0)), c.Leader().Server()
			kept := s.Revision() - s.CompactRevision() // about 30 revisions fit
			if (err == nil) != fits || strings.Contains(events, "--upkeep-min-retention") != fits || kept < 25 {
				t.Errorf("with at least %v: %v, and %d revisions are kept:\n%s", least, err, kept, events)
			}
			time.Sleep(2 * time.Minute)
			c.Put("k", "v")
		})
	}
}

func TestForecastAndAdvice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.Retention(24*time.Hour))
		for range 20 {
			c.Put("reports/0", strings.Repeat("v", 100_000))
			time.Sleep(time.Minute)
		}
		mentions(t, c, "m0 is full in", `mostly of "reports/"`, "A retention of 24h needs")
		// The advice depends on the rate. Without pauses, that would depend on how the writes are split into commits.
		if c.Leader().Defrag(); fillUp(t, c, 1, time.Minute) == nil {
			t.Fatal("no alarm")
		}
		time.Sleep(2 * time.Second)
		status, err := c.Leader().UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
		const want = "--quota 8MiB`, then `upkeepctl maintenance run recover --follow`. This gives up no history"
		if advice := status.GetWayOut(); !strings.Contains(advice, want) || strings.Contains(advice, "delete keys") {
			t.Errorf("the advice is %q: %v", advice, err)
		}
	})
}

// With these seeds, a member is killed during its own task, which then delays the defragmentations of the others.
func TestWritesWaitForAnAbandonedTask(t *testing.T) {
	longrun.Only(t)
	for _, seed := range []uint64{63, 123} {
		virtual.Test(t, func(t *testing.T) { writeWhatFits(t, seed) })
	}
}

// The leader shortens the retention for a follower with a smaller quota. If the leader lacks the flag for that, the
// follower must raise the alarm.
func TestSmallerQuotaOfAFollower(t *testing.T) {
	for _, leaderShortens := range []bool{true, false} {
		virtual.Test(t, func(t *testing.T) {
			shortens := func(c *config.Config) { c.Upkeep.MinRetention = 5 * time.Second }
			options := []cluster.Option{
				cluster.Quota(20 * smallQuota), cluster.Retention(time.Hour), cluster.Upkeep(recovers),
			}
			if leaderShortens {
				options = append(options, cluster.Configure(shortens))
			}
			c := cluster.Start(t, options...)
			small := c.Follower()
			small.Reconfigure(func(c *config.Config) {
				shortens(c)
				c.QuotaBackendBytes = smallQuota
			})
			err := fillUp(t, c, 1, time.Second)
			if file := small.Status().DbSize; (err == nil) != leaderShortens || err == nil && file > smallQuota {
				t.Fatalf("the follower has %d bytes: %v\n%s", file, err, c.EventLines(c.Events(0)))
			}
			if leaderShortens {
				mentions(t, c, "the retention was shortened", "--upkeep-min-retention")
			}
		})
	}
}

// A compaction splits the leaves that 0.6.0 has written. That must not take the file to its quota, if a new copy is
// smaller. Before the compaction, a copy would be larger, so no rule may start one.
func TestCompactionOfWideLeaves(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const quota = 16 << 20
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(100*quota), cluster.LogSegments(1<<20))
		m := c.Leader()
		shape{objects: 7200, valueBytes: 1400}.write(t, m, 1)
		restartWith(t, m, release6Layout)
		m.Reconfigure(func(c *config.Config) { c.QuotaBackendBytes, c.Upkeep.DefragRule = quota, "quota_used > 50%" })
		time.Sleep(time.Minute)
		if file := m.Status().DbSize; file > quota*3/4 {
			t.Fatalf("before the compaction, the file has %d bytes:\n%s", file, c.EventLines(c.Events(0)))
		}
		c.Compact(m.Server().Revision())
		c.Put("k", "v")
		if f := settled(t, m); f.File >= quota || f.NoSpace {
			t.Errorf("after the compaction: %v", f)
		}
		checkAccount(t, m, "after the compaction")
	})
}

// Members agree on their accounts after a state transfer and after a restore. A snapshot that exceeds the quota is
// refused.
func TestAccountOfAReceivedDatabase(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LogSegments(1<<20))
		check := func(when string) {
			c.WaitApplied()
			for _, m := range c.Members() {
				checkAccount(t, m, when)
			}
		}
		s := shape{objects: 1500, valueBytes: 1400, usersAndLeases: 20}
		s.create(t, c.Leader())
		s.write(t, c.Leader(), 2)
		rebuilt := c.Follower()
		if _, err := rebuilt.Server().Rebuild(t.Context(), repair.Options{}); err != nil {
			t.Fatal(err)
		}
		c.AddMember(true)
		check("after a transfer")
		file := filepath.Join(t.TempDir(), "snapshot")
		c.Leader().Snapshot(file)
		c.Restore(file)
		time.Sleep(10 * time.Second)
		check("after a restore")

		if _, err := c.Client().Delete(t.Context(), "", clientv3.WithPrefix()); err != nil {
			t.Fatal(err)
		}
		c.Compact(c.Put("k", "v"))
		rebuilt.Defrag()
		rebuilt.SetQuota(1 << 20)
		info, err := snapshot.Status(t.Context(), file, snapshot.FileOptions{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Leader().Server().RestoreOnline(t.Context(), restore.Options{
			Snapshot: file, Confirm: fmt.Sprintf("%x", info.Hash),
		})
		want := `of which 2\.\d MiB are current data, but the quota of ` + rebuilt.Name + ` is 1\.0 MiB`
		if err == nil || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("restoring more than the quota: %v", err)
		}
		c.Put("still", "writable")
	})
}
