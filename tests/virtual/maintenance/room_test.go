package maintenance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/internal/uneven"
	"github.com/upkeep-kv/upkeep/tests/longrun"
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
		mentions(t, c, "m0 is full in", "mostly of `reports/`", "A retention of 24h needs")
		if c.Leader().Defrag(); fillUp(t, c, 1, 0) == nil {
			t.Fatal("no alarm")
		}
		time.Sleep(2 * time.Second)
		status, err := c.Leader().UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
		want := fmt.Sprintf("`upkeepctl compaction %d` and a defragmentation take m0 from 4 MiB to about 1",
			c.Leader().Server().Revision())
		if advice := status.GetWayOut(); !strings.Contains(advice, want) || strings.Contains(advice, "delete keys") {
			t.Errorf("the advice is %q: %v", advice, err)
		}
	})
}

// With these seeds, a member is killed during its own task, which then delays the defragmentations of the others.
func TestWritesWaitForAnAbandonedTask(t *testing.T) {
	for _, seed := range []uint64{63, 123} {
		virtual.Test(t, func(t *testing.T) { writeWhatFits(t, seed) })
	}
}
