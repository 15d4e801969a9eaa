package backups

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// unreachable is a store that cannot be listed while down is set.
type unreachable struct {
	backup.Store
	down *atomic.Bool
}

func (u unreachable) List(ctx context.Context) ([]backup.ObjectInfo, error) {
	if u.down.Load() {
		return nil, errors.New("connection refused")
	}
	return u.Store.List(ctx)
}

func TestLoneMemberWithoutDataChecksItsBackups(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		var down atomic.Bool
		c := cluster.Start(t, cluster.Members(1), cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir }),
			cluster.Clients(server.Clients{OpenBackups: func(location string) (backup.Store, error) {
				store, err := backup.OpenStore(location)
				return unreachable{store, &down}, err
			}}))
		m := c.Member(0)
		waitsForRepository := func() {
			t.Helper()
			down.Store(true)
			m.Run()
			time.Sleep(time.Minute)
			if m.Running() || m.Ended() != nil {
				t.Fatalf("the member does not wait for its repository: %v", m.Ended())
			}
			down.Store(false)
		}
		wipe(m)
		check(t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
		waitsForRepository()
		m.AwaitReady()
		takeFull(c)

		o := wipe(m)
		waitsForRepository()
		c.Wait("the start to end", func() bool { return m.Ended() != nil || m.Running() })
		if err := m.Ended(); err == nil || !strings.Contains(err.Error(), "upkeepctl restore --from "+dir) {
			t.Fatalf("the start without data: %v", err)
		}
		plan, err := repositoryIn(t, dir).PlanRestore(t.Context(), backup.Target{})
		check(t, err)
		_, err = plan.Run(t.Context(), o)
		check(t, err)
		down.Store(true) // a member with data does not need its repository
		m.Restart()
	})
}

// A restored database is already bumped, so the cluster that it founds is only a little ahead of it. The flag must
// still not bring its data back after the next disaster.
func TestRestoredDatabaseFoundsOnlyOnceBesideBackups(t *testing.T) {
	dir, file, restored := t.TempDir(), filepath.Join(t.TempDir(), "snapshot"), t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC)))
		c := cluster.Start(t, cluster.Members(1), cluster.Joined(),
			cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir }))
		m := c.Member(0)
		takeFull(c)
		m.Snapshot(file)
		first, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
			SnapshotPath: file, DataDir: restored,
			BumpRevision: snapshot.DefaultBump, MarkCompacted: true, BumpAt: time.Now(),
		})
		check(t, err)
		time.Sleep(time.Minute)
		wipe(m)
		m.Reconfigure(func(cfg *config.Config) { cfg.FoundFrom = filepath.Join(restored, "member", "snap", "db") })
		m.Restart()
		if rev := m.Status().Header.Revision; rev <= first.Revision || rev > revision.OfClock(time.Now()) {
			t.Errorf("the cluster starts at revision %d, and its source at %d", rev, first.Revision)
		}
		takeFull(c)
		wipe(m)
		m.Run()
		time.Sleep(time.Minute)
		if m.Running() {
			t.Fatal("the file has founded a second cluster")
		}
	})
}

// The advised bump is the distance from the restored data. On top of the bump that the file already has, it would put
// the cluster years ahead of the clock, and two later restores of one snapshot would get the same revision.
func TestAdvisedBumpOfARestoredDatabaseStaysWithTheClock(t *testing.T) {
	dir, file, restored := t.TempDir(), filepath.Join(t.TempDir(), "snapshot"), t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC)))
		c := cluster.Start(t, cluster.Members(1), cluster.Joined(),
			cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir }))
		m := c.Member(0)
		takeFull(c)
		m.Snapshot(file)
		wipe(m)
		m.Reconfigure(func(cfg *config.Config) { cfg.FoundFrom = file })
		m.Restart()
		used := c.Put("k", "v")
		takeFull(c)
		time.Sleep(time.Minute)
		_, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
			SnapshotPath: file, DataDir: restored,
			BumpRevision: snapshot.DefaultBump, MarkCompacted: true, BumpAt: time.Now(),
		})
		check(t, err)
		time.Sleep(time.Minute)
		wipe(m)
		m.Reconfigure(func(cfg *config.Config) {
			cfg.FoundFrom, cfg.BumpRevision = filepath.Join(restored, "member", "snap", "db"), uint64(used)
		})
		m.Restart()
		if rev, now := m.Status().Header.Revision, revision.OfClock(time.Now()); rev <= used || rev > now {
			t.Errorf("the cluster starts at revision %d, want one between %d and %d", rev, used, now)
		}
	})
}
