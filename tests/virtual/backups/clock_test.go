package backups

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestClocksThatDiffer sets the clocks of the followers wrong by several hours. Backups must still be taken at their intervals, a
// requested defragmentation must not be delayed, and every moment must be restorable.
func TestClocksThatDiffer(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, nil)
		wrong := []time.Duration{8 * time.Hour, -8 * time.Hour}
		for _, m := range c.Members() {
			if m != c.Leader() {
				m.SetClock(wrong[0])
				wrong = wrong[1:]
			}
		}
		moments := writeFor(t, c, 2*time.Hour)
		inventory := inventoryOf(t, dir)
		if n := len(inventory.Backups); n < 22 || n > 26 {
			t.Errorf("%d backups in two hours, want one every 5 minutes", n)
		}
		defragPromptly(t, c)
		r, err := backup.Open(dir)
		check(t, err)
		for _, want := range moments {
			if got, _ := restoreTo(t, r, backup.Target{At: want.at}); got.keys != want.keys {
				t.Errorf("at %v: revision %d, want %d", want.at, got.revision, want.revision)
			}
		}
	})
}

// TestClockThatWasAhead sets the leader's clock a year ahead for some time. The backups from that time have dates in
// the future. They must neither prevent later backups nor cause new ones all the time, and retention must not delete
// new backups because of them.
func TestClockThatWasAhead(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, nil)
		c.Leader().SetClock(365 * 24 * time.Hour)
		writeFor(t, c, 30*time.Minute)
		before := len(inventoryOf(t, dir).Backups)
		for _, m := range c.Members() {
			m.SetClock(0)
		}
		defragPromptly(t, c)
		writeFor(t, c, 2*time.Hour)
		inventory, full := inventoryOf(t, dir), 0
		for _, m := range inventory.Backups {
			if m.Kind == backup.Full {
				full++
			}
		}
		if n := len(inventory.Backups) - before; n < 22 || n > 28 {
			t.Errorf("%d backups in two hours, want one every 5 minutes", n)
		}
		if full > 5 {
			t.Errorf("%d full backups in two and a half hours, want one every hour", full)
		}
		newest := inventory.Backups[len(inventory.Backups)-1]
		if age := time.Since(newest.TakenAt); age < 0 || age > 10*time.Minute {
			t.Errorf("the newest backup is %s, which is %v old", newest.ID, age)
		}
		ctx := backup.WithClock(context.Background(), time.Now)
		r, err := backup.Open(dir)
		check(t, err)
		decisions, err := r.Prune(ctx, 0, backup.Retention{Count: 1}, true)
		check(t, err)
		for _, d := range decisions {
			if d.Backup.ID == newest.ID && d.Remove {
				t.Errorf("retention would remove the newest backup: %s", d.Reason)
			}
		}
	})
}

// keepSixHours limits the age of backups. It also makes backups rarer, because they take most of the time of a test.
func keepSixHours(u *config.Upkeep) {
	u.BackupKeepAge, u.BackupIncrementalInterval = 6*time.Hour, 20*time.Minute
}

// TestKeepAgeWithAClockThatIsAhead: the clock of a cluster's only member jumps a year ahead. The existing backups must be kept until they
// have really reached the configured age, and must then be removed.
func TestKeepAgeWithAClockThatIsAhead(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 1, keepSixHours)
		writeFor(t, c, 4*time.Hour)
		old := inventoryOf(t, dir).Backups
		c.Member(0).SetClock(365 * 24 * time.Hour)
		left := func() (n int) {
			inventory := inventoryOf(t, dir)
			for _, m := range old {
				if inventory.Find(m.ID) != nil {
					n++
				}
			}
			return n
		}
		writeFor(t, c, 90*time.Minute)
		if n := left(); n != len(old) {
			t.Errorf("90 minutes after the jump, %d of %d backups are left", n, len(old))
		}
		writeFor(t, c, 8*time.Hour)
		if n := left(); n != 0 {
			t.Errorf("9 hours after the jump, %d of %d backups are left", n, len(old))
		}
	})
}

// TestKeepAgeByTheMajority: while the clock of the leader is ahead, the clocks of the other members determine the age of the backups.
func TestKeepAgeByTheMajority(t *testing.T) {
	longrun.Only(t)
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, keepSixHours)
		writeFor(t, c, 4*time.Hour)
		old := inventoryOf(t, dir).Backups
		c.Leader().SetClock(5 * time.Hour)
		writeFor(t, c, 90*time.Minute)
		inventory := inventoryOf(t, dir)
		for _, m := range old {
			if inventory.Find(m.ID) == nil {
				t.Errorf("%s was removed after %v", m.ID, time.Since(m.TakenAt))
			}
		}
	})
}

// writeFor writes a key every minute, and returns the state of the cluster at some of these times.
func writeFor(t *testing.T, c *cluster.Cluster, d time.Duration) (moments []moment) {
	t.Helper()
	for minute := range int(d / time.Minute) {
		c.Put("k", fmt.Sprint(minute))
		if minute%25 == 20 {
			moments = append(moments, currentMoment(t, c))
		}
		time.Sleep(time.Minute)
	}
	return moments
}

func inventoryOf(t *testing.T, dir string) *backup.Inventory {
	t.Helper()
	r, err := backup.Open(dir)
	check(t, err)
	inventory, err := r.List(backup.WithClock(context.Background(), time.Now))
	check(t, err)
	return inventory
}

// defragPromptly requests a defragmentation of all members, which must complete within ten minutes.
func defragPromptly(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	start := time.Now()
	c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
	if took := time.Since(start); took > 10*time.Minute {
		t.Errorf("a run on demand took %v", took)
	}
}
