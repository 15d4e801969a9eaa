package backups

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// loseVolumes ends the members, and starts them without their data.
func loseVolumes(members ...*cluster.Member) {
	for _, m := range members {
		m.Kill()
		m.Wipe()
	}
	for _, m := range members {
		m.Run()
	}
}

// expectWaiting fails the test if one of the members starts or ends within a minute.
func expectWaiting(t *testing.T, members ...*cluster.Member) {
	t.Helper()
	time.Sleep(time.Minute)
	for _, m := range members {
		if m.Running() || m.Ended() != nil {
			t.Fatalf("%s does not wait: %v", m.Name, m.Ended())
		}
	}
}

func expectValue(t *testing.T, m *cluster.Member, want string) {
	t.Helper()
	resp, err := m.Client().Get(t.Context(), "k")
	check(t, err)
	if len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != want {
		t.Errorf("%s has %v, want %q", m.Name, resp.Kvs, want)
	}
}

// restoreNewest restores the newest backup for a stopped member of a cluster of n.
func restoreNewest(t *testing.T, dir string, m *cluster.Member, n int) {
	t.Helper()
	plan, err := repositoryIn(t, dir).PlanRestore(t.Context(), backup.Target{})
	check(t, err)
	_, err = plan.Run(t.Context(), snapshot.RestoreOptions{
		Name: m.Name, DataDir: m.DataDir(), InitialAdvertisePeerURLs: []string{m.PeerURL()},
		InitialCluster: config.FormatInitialCluster(cluster.Founders(n)),
	})
	check(t, err)
}

// Each founder waits until it is restored. The last one would otherwise serve an empty store beside the others.
func TestFoundersWaitBesideBackups(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, nil)
		c.Put("k", "saved")
		takeFull(c)
		loseVolumes(c.Members()...)
		for i, m := range c.Members() {
			expectWaiting(t, c.Members()[i:]...)
			m.Stop()
			restoreNewest(t, dir, m, 3)
			m.Run()
		}
		for _, m := range c.Members() {
			m.AwaitReady()
			expectValue(t, m, "saved")
		}
	})
}

func TestLateFounderCompletesAQuorum(t *testing.T) {
	dir, earlier := t.TempDir(), t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, earlier, 3, nil)
		for _, m := range c.Members() {
			m.Kill()
			m.Wipe()
			m.Reconfigure(func(cfg *config.Config) { cfg.Upkeep.BackupTo = dir })
		}
		first, second, late := c.Member(0), c.Member(1), c.Member(2)
		first.Launch()
		second.Restart()
		c.Put("k", "saved")
		takeFull(c)
		first.Kill()
		late.Restart()
		expectValue(t, late, "saved")
		first.Restart()
	})
}

// Two founders without data would be a majority. A single one gets its data from the others.
func TestLostVolumeNeedsAMajority(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, nil)
		c.Put("k", "saved")
		takeFull(c)
		unmounted, lost, volume := c.Member(1), c.Member(2), filepath.Join(t.TempDir(), "volume")
		unmounted.Stop()
		memberfiles.Copy(t, unmounted.DataDir(), volume)
		unmounted.Wipe()
		unmounted.Run()
		lost.Kill()
		lost.Wipe()
		lost.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = true })
		lost.Run()
		expectWaiting(t, unmounted, lost)
		unmounted.Stop()
		unmounted.Wipe()
		memberfiles.Copy(t, volume, unmounted.DataDir())
		unmounted.Run()
		c.WaitFor(10*time.Minute, "the readmission", func() bool { return lost.Running() && lost.IsVoter() })
		lost.AwaitReady()
		expectValue(t, lost, "saved")
	})
}

func TestFoundersLikeEtcdStartBesideBackups(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, nil)
		takeFull(c)
		for _, m := range c.Members() {
			m.Kill()
			m.Wipe()
			m.Reconfigure(func(cfg *config.Config) { cfg.Like = config.LikeEtcd })
		}
		for _, m := range c.Members() {
			m.Launch()
		}
		c.Put("k", "v")
	})
}

// hanging is a store whose listing does not end while hangs is set.
type hanging struct {
	backup.Store
	hangs *atomic.Bool
}

func (h hanging) List(ctx context.Context) ([]backup.ObjectInfo, error) {
	if h.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return h.Store.List(ctx)
}

func TestOldCopyOfALoneMember(t *testing.T) {
	for _, way := range []string{"the current volume", "a restore", "forcing", "like etcd", "no repository"} {
		t.Run(way, func(t *testing.T) {
			dir, image, current := t.TempDir(), filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
			virtual.Test(t, func(t *testing.T) {
				var hangs atomic.Bool
				open := func(location string) (backup.Store, error) {
					store, err := backup.OpenStore(location)
					return hanging{store, &hangs}, err
				}
				c := cluster.Start(t, cluster.Members(1), cluster.Clients(server.Clients{OpenBackups: open}))
				m := c.Member(0)
				_, err := m.UpkeepClient().SetPolicy(t.Context(), &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{
					Backup: &schedulepb.BackupPolicy{Enabled: true, Destination: dir, FullInterval: int64(time.Hour)},
				}})
				check(t, err)
				c.Put("k", "old")
				takeFull(c)
				m.Stop()
				memberfiles.Copy(t, m.DataDir(), image)
				m.Restart()
				c.Put("k", "new")
				takeFull(c)
				m.Kill()
				memberfiles.Copy(t, m.DataDir(), current)
				mount := func(volume string) {
					check(t, os.RemoveAll(m.DataDir()))
					memberfiles.Copy(t, volume, m.DataDir())
				}
				mount(image)
				for range 10 { // a supervisor repeats the start
					if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "is an old copy") {
						t.Fatalf("the start from the old copy: %v", err)
					}
				}
				want := "old"
				switch way {
				case "the current volume":
					want = "new"
					mount(current)
				case "a restore":
					want = "new"
					m.Wipe()
					restoreNewest(t, dir, m, 1)
				case "forcing":
					m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = true })
					m.Restart()
					m.Kill() // before a backup has begun its new branch
					m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = false })
				case "like etcd":
					m.Reconfigure(func(cfg *config.Config) { cfg.Like = config.LikeEtcd })
				case "no repository":
					hangs.Store(true)
				}
				began := time.Now()
				m.Launch()
				if took := time.Since(began); took > 4*time.Second {
					t.Errorf("the start took %v", took)
				}
				m.WaitReady()
				expectValue(t, m, want)
			})
		})
	}
}

// The backups of a drill are ahead of its original, but are not its own.
func TestDrillDoesNotStopItsOriginal(t *testing.T) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "snapshot")
	virtual.Test(t, func(t *testing.T) {
		original := scheduled(t, dir, 1, nil)
		takeFull(original)
		original.Member(0).Snapshot(file)
		original.Member(0).Stop()
		drill := cluster.Start(t, cluster.Members(1), cluster.Restored(file),
			cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir }))
		for range 50 {
			drill.Put("k", "drill")
		}
		takeFull(drill)
		original.Member(0).Restart()
	})
}
