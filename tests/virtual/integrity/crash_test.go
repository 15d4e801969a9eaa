package integrity

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The leader has accepted damage after a crash, and passes it on before any comparison. The last good copy must stay.
func TestTransferOfUncheckedData(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals), keepsLittleLog())
		sound, crashed, away := c.Member(0), c.Member(1), c.Member(2)
		c.MoveLeader(sound)
		away.Stop()
		time.Sleep(time.Minute)
		for range 300 {
			c.Put("other", strings.Repeat("v", 1000))
		}
		c.Compact(c.Put("other", ""))
		time.Sleep(time.Minute)
		diverge(crashed, "precious")
		c.MoveLeader(crashed)
		away.Restart()
		time.Sleep(20 * time.Minute)
		if err := read(t, sound, "k"); err != nil || !slices.Equal(corruptAlarms(c), []uint64{0}) {
			t.Errorf("the read returns %v, and there are alarms for %x", err, corruptAlarms(c))
		}
		away.DamageValue("qrecious") // so that the checks at the end skip this member
	})
}

// A lone member crashes within a minute after it has found one damaged value.
func TestCrashSoonAfterDamage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m, _ := irreparable(t)
		m.Restart()
		c.Put("other", "")
		time.Sleep(time.Second)
		m.DamageValue("precious")
		_ = read(t, m, "k")
		time.Sleep(10 * time.Second)
		m.Kill()
		m.Restart()
		if read(t, m, "k") == nil || read(t, m, "filler") != nil {
			t.Error("other requests fail than those that meet the damage")
		}
	})
}

// A lone member crashes two minutes after a write, whose value is then corrupted. The start must notice this.
func TestDamageAfterCrashOfLoneMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.LongRun())
		m := c.Member(0)
		fill(c)
		c.Put("k", "precious")
		time.Sleep(2 * time.Minute)
		m.Kill()
		m.DamageValue("precious")
		m.Run()
		c.Wait("the member to repair itself", func() bool { return m.Running() && read(t, m, "k") == nil })
		m.Repaired()
	})
}

func keepsLittleLog() cluster.Option {
	return cluster.Configure(func(c *config.Config) {
		c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 20, 10, -1
	})
}
