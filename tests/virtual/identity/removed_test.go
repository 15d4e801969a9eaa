package identity

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// One peer says that all others were removed, as it does after etcd or an earlier release has forced it to continue alone.
func TestOnePeerRemovesNobody(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		defer callAllRemoved(t, c, c.Follower())()
		time.Sleep(30 * time.Second)
		c.Follower().Restart()
		c.Put("later", "1")
		expectKept(t, c.Members()...)
	})
}

// The same in a cluster of two, in which this peer is all other voters.
func TestOnlyPeerRemovesNobody(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(2))
		c.Put("k", "v")
		defer callAllRemoved(t, c, c.Member(0))()
		time.Sleep(30 * time.Second)
		expectKept(t, c.Member(1))
	})
}

// callAllRemoved replaces a member by a server that says to all callers that they were removed. It returns a function that stops this server.
func callAllRemoved(t *testing.T, c *cluster.Cluster, m *cluster.Member) (stop func()) {
	m.Stop()
	forced := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		return status.Error(codes.FailedPrecondition, membership.ErrIDRemoved.Error())
	}))
	l, err := c.Network().Host(m.Host).Listen(2380)
	succeed(t, err)
	go forced.Serve(l)
	return forced.Stop
}

func TestRemovedDuringPartitionStaysOut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		m := c.Follower()
		c.Partition(m)
		time.Sleep(30 * time.Second)
		_, err := c.Client().MemberRemove(t.Context(), m.Server().ID())
		succeed(t, err)
		time.Sleep(30 * time.Second)
		c.Heal()
		c.Wait("the member to end", func() bool { return m.Ended() != nil })
		if !errors.Is(m.Ended(), server.ErrLeft) {
			t.Fatal(m.Ended())
		}
		m.Kill()
		c.Forget(m)
		run(t, m)
		expectEnd(t, c, m, "has left its cluster on purpose")

		// The error says how to get at the data.
		advice := regexp.MustCompile(`snapshot restore (\S+) --skip-hash-check`).FindStringSubmatch(m.Ended().Error())
		if advice == nil {
			t.Fatal(m.Ended())
		}
		result, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
			SnapshotPath: advice[1], SkipHashCheck: true, DataDir: filepath.Join(t.TempDir(), "new"),
		})
		if err != nil || result.Revision != 2 {
			t.Errorf("restored %+v, %v", result, err)
		}
	})
}

// rollBack replaces the disk of a follower with a copy that lacks only the latest writes.
func rollBack(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
	time.Sleep(2 * time.Second)
	recent := filepath.Join(t.TempDir(), "recent")
	copyDir(t, m.DataDir(), recent)
	c.Put("later", "1")
	c.WaitApplied()
	m.Kill()
	m.Wipe()
	copyDir(t, recent, m.DataDir())
}

func TestFilesAreRepaired(t *testing.T) {
	stopped := func(damage func(member string, m *cluster.Member) error) func(*testing.T, *cluster.Cluster, *cluster.Member) {
		return func(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
			c.Put("later", "1")
			c.WaitApplied()
			m.Stop()
			succeed(t, damage(filepath.Join(m.DataDir(), "member"), m))
		}
	}
	for name, damage := range map[string]func(*testing.T, *cluster.Cluster, *cluster.Member){
		"a recent copy": rollBack,
		"no log":        stopped(func(dir string, _ *cluster.Member) error { return os.RemoveAll(filepath.Join(dir, "wal")) }),
		"a short log":   stopped(func(_ string, m *cluster.Member) error { return os.Truncate(m.LogFiles()[0], 512) }),
		"an empty founding.json": stopped(func(dir string, _ *cluster.Member) error {
			return os.Truncate(filepath.Join(dir, "snap", "founding.json"), 0)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined())
				m := c.Follower()
				damage(t, c, m)
				m.Run()
				m.AwaitReady()
				c.Wait("the member to vote", m.IsVoter)
				if !has(t, m, "later") {
					t.Error("a key is missing")
				}
			})
		})
	}
}

// A member without a log keeps its database while the cluster has no majority. Afterwards, it keeps the old data only while it has the space.
func TestDataIsKeptUntilMajorityRuns(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		c.WaitApplied()
		m, down := c.Member(0), c.Member(1)
		m.Stop()
		down.Stop()
		succeed(t, os.RemoveAll(filepath.Join(m.DataDir(), "member", "wal")))
		m.Run()
		time.Sleep(20 * time.Second)
		expectKept(t, m)
		down.Run()
		m.AwaitReady()
		time.Sleep(20 * time.Second)
		if len(setAside(m)) != 1 {
			t.Fatalf("the machine has set aside %v", setAside(m))
		}
		m.LeaveOnDisk(100 << 20)
		c.Wait("the old data to be deleted", func() bool { return len(setAside(m)) == 0 })
	})
}

// The log is not lost if only --wal-dir was forgotten.
func TestForgottenLogDirectory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		m := c.PrepareJoined()
		c.Forget(m)
		logs := t.TempDir()
		m.Reconfigure(func(cfg *config.Config) { cfg.WALDir = logs })
		m.Run()
		m.AwaitReady()
		m.Stop()
		m.Reconfigure(func(cfg *config.Config) { cfg.WALDir = "" })
		run(t, m)
		expectEnd(t, c, m, "point --wal-dir at it")
	})
}

// A member that fails shortly after each start is replaced like one that is off.
func TestCrashLoopIsNoSignOfLife(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		standby := c.AddMember(true)
		replaceSoon(t, c)
		m := c.Follower()
		m.Stop()
		for range 20 {
			time.Sleep(6 * time.Second)
			if standby.IsVoter() {
				c.Refresh()
				return
			}
			m.Launch()
			time.Sleep(time.Second)
			m.Kill()
		}
		t.Error("the member was not replaced")
	})
}
