package integrity

import (
	"path/filepath"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/backups"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestLostEntryOfABump deletes the entry of a bump on one member, as release 0.3.0 does. No check may find a difference, and
// the backups must be restorable.
func TestLostEntryOfABump(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		dir := t.TempDir()
		file, location := filepath.Join(dir, "snapshot"), filepath.Join(dir, "backups")
		old := cluster.Start(t, cluster.Members(1))
		old.Put("k", "1")
		old.Member(0).Snapshot(file)
		old.Member(0).Stop()
		founders := cluster.Founders(3)
		var dirs []string
		var bump int64
		for _, m := range founders {
			dirs = append(dirs, filepath.Join(dir, m.Name))
			result, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
				SnapshotPath: file, Name: m.Name, DataDir: dirs[len(dirs)-1], BumpRevision: 1000, MarkCompacted: true,
				InitialCluster: config.FormatInitialCluster(founders), InitialAdvertisePeerURLs: m.PeerURLs,
			})
			check(err)
			bump = result.Revision
		}
		db, err := bolt.Open(filepath.Join(dirs[2], "member", "snap", "db"), 0o600, nil)
		check(err)
		check(db.Update(func(tx *bolt.Tx) error { return tx.Bucket(schema.Key.Bytes()).Delete(revision.Start(bump)) }))
		check(db.Close())

		c := cluster.Start(t, cluster.DataDirs(dirs...), periodic(10*time.Second), cluster.Configure(func(c *config.Config) {
			c.Gates.InitialCorruptCheck, c.Gates.CompactHashCheck, c.CompactHashCheckTime = true, true, 10*time.Second
			c.Upkeep.BackupTo = location
		}))
		lost := c.Member(2)
		c.MoveLeader(lost) // a follower takes the backup
		c.Compact(c.Put("k", "2"))
		time.Sleep(time.Minute)
		lost.Stop()
		check(lost.TryStart())
		time.Sleep(30 * time.Second)
		if found := corruptAlarms(c); len(found) != 0 {
			t.Errorf("alarms for %x", found)
		}
		repository, err := backups.Repository(location, nil)
		check(err)
		plan, err := repository.PlanRestore(t.Context(), backup.Target{})
		check(err)
		_, err = plan.Run(t.Context(), snapshot.RestoreOptions{DataDir: filepath.Join(dir, "again")})
		check(err)
		lost.Stop() // its HashKV differs, which the final check of the cluster would report
	})
}
