package identity

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// save writes a key, and returns a snapshot that contains it.
func save(t *testing.T, c *cluster.Cluster, key string) (file string) {
	c.Put(key, "1")
	time.Sleep(time.Second)
	file = filepath.Join(t.TempDir(), "snapshot")
	c.Leader().Snapshot(file)
	return file
}

// restore replaces the data of one of three founders, with the flags that they were founded with.
func restore(t *testing.T, m *cluster.Member, file string) {
	restoreAs(t, m, file, cluster.Founders(3))
}

func restoreAs(t *testing.T, m *cluster.Member, file string, members []config.InitialMember) {
	m.Wipe()
	_, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
		SnapshotPath: file, Name: m.Name, DataDir: m.DataDir(), InitialCluster: config.FormatInitialCluster(members),
		InitialAdvertisePeerURLs: []string{m.PeerURL()},
	})
	succeed(t, err)
}

// The same snapshot is restored three times, on one machine after another, while the others run.
func TestRestoredAgainAndAgain(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		file := save(t, c, "saved")
		for drill := range 3 {
			write(t, c.Member(0), "later")
			for _, m := range c.Members() {
				m.Kill()
				restore(t, m, file)
				m.Run()
				time.Sleep(10 * time.Second)
			}
			for _, m := range c.Members() {
				if m.AwaitReady(); !has(t, m, "saved") || has(t, m, "later") {
					t.Fatalf("drill %d: %s does not have the restored keys", drill, m.Name)
				}
			}
		}
	})
}

func TestRestoredFromDifferentSnapshots(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		files := []string{save(t, c, "first"), save(t, c, "second")}
		kill(c.Members()...)
		for i, file := range files {
			restore(t, c.Member(i), file)
			c.Member(i).Run()
		}
		time.Sleep(20 * time.Second)
		for i := range files {
			expectRival(t, fmt.Sprint("another release. That member was restored at revision ", 3-i), c.Member(i))
		}
		c.Member(0).Kill()
	})
}

// One member is restored as a cluster of one, which has another ID, while the others run.
func TestRestoredAloneBesideMajority(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		file, m := save(t, c, "saved"), c.Member(0)
		m.Stop()
		restoreAs(t, m, file, cluster.Founders(1))
		m.Restart()
		time.Sleep(15 * time.Second)
		expectRival(t, "has the data of cluster", c.Members()[1:]...)
		expectRival(t, "its data is that of a cluster of one", m)
		m.Stop()
	})
}

// Two members were restored and have run under a program without lineages. The third one starts after their upgrade.
// Nobody can tell that its snapshot is another one, so it must take their data.
func TestRestoredMemberStartsAfterUpgrade(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		file, other := save(t, c, "saved"), save(t, c, "other")
		late, early := c.Member(0), c.Members()[1:]
		kill(c.Members()...)
		for _, m := range early {
			restore(t, m, file)
			m.Launch()
		}
		time.Sleep(10 * time.Second)
		write(t, early[0], "later")
		kill(early...)
		for _, m := range early {
			succeed(t, os.Remove(filepath.Join(m.DataDir(), "member", "snap", "lineage.json")))
			m.Launch()
		}
		time.Sleep(10 * time.Second)
		restore(t, late, other)
		late.Run()
		if late.AwaitReady(); !has(t, late, "later") || has(t, late, "other") {
			t.Error("the member does not have the data of its cluster")
		}
	})
}

// The first restored member meets only members of the old cluster. Its URL is spelled in two ways.
func TestRestoredOneByOneWithNewToken(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		file := save(t, c, "saved")
		for _, m := range c.Members() {
			m.Kill()
			m.Wipe()
			_, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
				SnapshotPath: file, Name: m.Name, DataDir: m.DataDir(), InitialClusterToken: "new",
				InitialCluster:           config.FormatInitialCluster(cluster.Founders(3)),
				InitialAdvertisePeerURLs: []string{"http://[::ffff:" + m.Host + "]:2380"},
			})
			succeed(t, err)
			m.Run()
			time.Sleep(10 * time.Second)
		}
		for _, m := range c.Members() {
			if m.AwaitReady(); !has(t, m, "saved") {
				t.Errorf("%s does not have the restored keys", m.Name)
			}
		}
	})
}
