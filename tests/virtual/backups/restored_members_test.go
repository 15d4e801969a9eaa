package backups

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// restoreMember replaces the data of a member, as `upkeepctl snapshot restore` does by default.
func restoreMember(t *testing.T, m *cluster.Member, file string, toRevision int64) {
	o := wipe(m)
	m.Repaired()
	o.SnapshotPath, o.ToRevision, o.InitialCluster = file, toRevision, config.FormatInitialCluster(cluster.Founders(3))
	o.BumpRevision, o.MarkCompacted, o.BumpAt = snapshot.DefaultBump, true, time.Now()
	_, err := snapshot.Restore(t.Context(), o)
	check(t, err)
}

func TestLateRestoredMemberKeepsTheRevision(t *testing.T) {
	for _, log := range []string{"own", "plain by flag", "plain by request"} {
		t.Run(log, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				useRealisticDate()
				hasFlag := log == "plain by flag"
				c := cluster.Start(t, cluster.Configure(func(cfg *config.Config) { cfg.PlainLog = hasFlag }))
				if log == "plain by request" {
					request := &upkeeppb.SetPlainLogRequest{Plain: true}
					_, err := c.Leader().UpkeepClient().SetPlainLog(t.Context(), request)
					check(t, err)
				}
				file, began := filepath.Join(t.TempDir(), "snapshot"), time.Now()
				c.Put("k", "saved")
				c.Leader().Snapshot(file)
				for _, m := range c.Members() {
					restoreMember(t, m, file, 0)
				}
				c.Member(0).Launch()
				c.Member(1).Restart()
				c.Member(0).WaitReady()
				first := c.Put("k", "first")
				time.Sleep(time.Minute)
				c.Member(2).Restart()
				if next := c.Put("k", "next"); first < revision.OfClock(began) || next != first+1 {
					t.Errorf("got the revisions %d and %d, want %d or more", first, next, revision.OfClock(began))
				}
				for _, m := range c.Members() {
					c.Wait("the log of "+m.Name+" to be "+log, func() bool {
						return m.Server().Figures().PlainLog == (log != "own")
					})
				}
			})
		})
	}
}

func TestRestoredMemberWithOtherDataDoesNotServe(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		file, odd := filepath.Join(t.TempDir(), "snapshot"), c.Member(2)
		right := c.Put("k", "right")
		c.Put("k", "the mistake")
		c.Leader().Snapshot(file)
		restoreMember(t, c.Member(0), file, right)
		restoreMember(t, c.Member(1), file, right)
		restoreMember(t, odd, file, 0)
		for _, m := range c.Members() {
			m.Launch()
		}
		c.Member(0).WaitReady()
		c.Wait("the others to name the cause", func() bool {
			return strings.Contains(strings.Join(c.Member(0).Status().Errors, "\n"), "with other flags")
		})
		time.Sleep(time.Minute)
		select {
		case <-odd.Server().Ready():
			t.Error("the member with other data serves clients")
		default:
		}
		restoreMember(t, odd, file, right)
		odd.Restart()
		if resp, err := odd.Client().Get(t.Context(), "k"); err != nil || string(resp.Kvs[0].Value) != "right" {
			t.Errorf("after the right restore, the member has %v, %v", resp, err)
		}
	})
}

// The operator has emptied three members, and restored only two.
func TestMemberThatWasNotRestoredFetchesTheData(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		file, forgotten := filepath.Join(t.TempDir(), "snapshot"), c.Member(2)
		c.Put("k", "saved")
		c.Leader().Snapshot(file)
		wipe(forgotten)
		forgotten.Repaired()
		restoreMember(t, c.Member(0), file, 0)
		restoreMember(t, c.Member(1), file, 0)
		for _, m := range c.Members() {
			m.Run()
		}
		forgotten.AwaitReady()
		if resp, err := forgotten.Client().Get(t.Context(), "k"); err != nil || len(resp.Kvs) != 1 {
			t.Errorf("the member serves %v, %v", resp, err)
		}
		c.Member(0).AwaitReady()
		c.Member(1).AwaitReady()
	})
}

// etcd and 0.13.0 do not raise the revision of a restore, and leave its note in the database. A new member can start
// with a copy of this database, long after the restore.
func TestNewMemberDoesNotCompleteAnOldRestore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Configure(func(cfg *config.Config) { cfg.RebuildFromPeers = true }))
		file, lost := filepath.Join(t.TempDir(), "snapshot"), c.Member(2)
		c.Put("k", "saved")
		c.Leader().Snapshot(file)
		for _, m := range c.Members() {
			restoreMember(t, m, file, 0)
		}
		for _, m := range c.Members() {
			m.Reconfigure(func(cfg *config.Config) { cfg.BumpRevision = 0 })
			m.Launch()
		}
		for _, m := range c.Members() {
			m.WaitReady()
		}
		last := c.Put("k", "last")
		time.Sleep(time.Hour)

		wipe(lost)
		lost.Reconfigure(func(cfg *config.Config) { cfg.BumpRevision = snapshot.DefaultBump })
		lost.Run()
		lost.AwaitReady()
		if next := c.Put("k", "next"); next != last+1 {
			t.Errorf("revision %d follows %d, and is compacted at %d", next, last, lost.Server().CompactRevision())
		}
	})
}
