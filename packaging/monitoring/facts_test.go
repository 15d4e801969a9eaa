package monitoring

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// fact is a way in which a member is not well.
type fact struct {
	row     string // the first cell of its row in testdata/unwell.md
	options []cluster.Option
	// begin makes the fact true of m, which is a follower. It lasts until end is called.
	begin func(t *testing.T, c *cluster.Cluster, m *cluster.Member) (end func())
}

func facts() []fact {
	smallBatches := cluster.Configure(func(c *config.Config) { c.BackendBatchLimit = 10 })
	rebuilds := cluster.Configure(func(c *config.Config) { c.RebuildFromPeers = true })
	return []fact{
		{row: "its WAL hangs", begin: stalls(stall.Log, 1)},
		{row: "commits hang", begin: stalls(stall.Commit, 1)},
		{row: "commits fail", begin: failCommits},
		{
			row:   "commits hang or fail, and the memory for them is full",
			begin: stalls(stall.Commit, 30), options: with(smallBatches),
		},
		{row: "it has found corruption", begin: corruptValue, options: with(rebuilds)},
		{row: "the CORRUPT alarm", begin: raises(etcdserverpb.AlarmType_CORRUPT)},
		{row: "split brain, on the forced side", begin: beForced},
		{row: "split brain, on an old side that kept running", begin: runBesideForced},
		{row: "split brain, on an old side that starts later", begin: startBesideForced},
		{row: "its disk is nearly full", begin: leaveLittleDisk},
		{row: "writes wait for room", begin: waitForRoom, options: makesRoom()},
		{row: "the NOSPACE alarm", begin: raises(etcdserverpb.AlarmType_NOSPACE)},
		{row: "it has no leader", begin: partition},
		{row: "it has restarted without quorum", begin: restartAlone},
	}
}

func with(options ...cluster.Option) []cluster.Option { return options }

// putAtLeader is like Cluster.Put, but does not depend on the followers.
func putAtLeader(t *testing.T, c *cluster.Cluster) {
	_, err := c.Leader().Client().Put(t.Context(), "k", "v")
	check(t, err)
}

func stalls(stage stall.Stage, puts int) func(*testing.T, *cluster.Cluster, *cluster.Member) func() {
	return func(t *testing.T, c *cluster.Cluster, m *cluster.Member) func() {
		m.Stall(stage, time.Hour)
		for range puts {
			putAtLeader(t, c)
		}
		return m.EndStalls
	}
}

func raises(alarm etcdserverpb.AlarmType) func(*testing.T, *cluster.Cluster, *cluster.Member) func() {
	return func(_ *testing.T, c *cluster.Cluster, m *cluster.Member) func() {
		m.RaiseAlarm(alarm)
		return c.Disarm
	}
}

// failCommits makes the writes of a disk fail, although it reports free space.
func failCommits(t *testing.T, c *cluster.Cluster, m *cluster.Member) func() {
	m.FillDisk()
	m.LeaveOnDisk(1 << 30)
	putAtLeader(t, c)
	return m.EmptyDisk
}

// corruptValue lets a member read a corrupt value, and delays its rebuild.
func corruptValue(t *testing.T, c *cluster.Cluster, m *cluster.Member) func() {
	c.Put("k", "precious"+strings.Repeat(".", 3000)) // bbolt may keep a smaller bucket in memory
	time.Sleep(time.Second)
	m.Stall(stall.Copy, time.Hour)
	m.DamageValue("precious")
	if _, err := m.Client().Get(t.Context(), "k"); err == nil {
		t.Fatal("the member has returned a corrupt value")
	}
	return m.EndStalls
}

// split forces a new cluster on one member, and starts the others again.
func split(c *cluster.Cluster, forced *cluster.Member) (old []*cluster.Member) {
	time.Sleep(time.Minute)
	for _, m := range c.Members() {
		m.Kill()
		if m != forced {
			old = append(old, m)
		}
	}
	forced.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = true })
	forced.Restart()
	for _, m := range old {
		m.Run()
	}
	return old
}

func retire(c *cluster.Cluster, members ...*cluster.Member) {
	for _, m := range members {
		m.Kill()
		c.Forget(m)
	}
}

func beForced(_ *testing.T, c *cluster.Cluster, m *cluster.Member) func() {
	old := split(c, m)
	return func() { retire(c, old...) }
}

func runBesideForced(_ *testing.T, c *cluster.Cluster, _ *cluster.Member) func() {
	forced := c.Leader()
	forced.Kill()
	c.Partition(forced)
	forced.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = true })
	forced.Restart()
	c.Heal()
	return func() { retire(c, forced) }
}

func startBesideForced(_ *testing.T, c *cluster.Cluster, _ *cluster.Member) func() {
	forced := c.Leader()
	split(c, forced)
	return func() { retire(c, forced) }
}

func restartAlone(_ *testing.T, c *cluster.Cluster, m *cluster.Member) func() {
	c.Partition(m)
	m.Kill()
	m.Launch()
	return c.Heal
}

func leaveLittleDisk(_ *testing.T, _ *cluster.Cluster, m *cluster.Member) func() {
	m.LeaveOnDisk(5 << 20)
	return m.EmptyDisk
}

// makesRoom returns the options of a cluster with a small quota, whose members make room by themselves.
func makesRoom() []cluster.Option {
	recovers := cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace = true })
	return with(cluster.Quota(4<<20), cluster.Retention(2*time.Second), recovers)
}

// waitForRoom fills a member with history, and delays the work that would make room.
func waitForRoom(_ *testing.T, _ *cluster.Cluster, m *cluster.Member) func() {
	m.Stall(stall.Compaction, time.Hour)
	m.Stall(stall.Copy, time.Hour)
	client := m.Client()
	var writer routine.Loop
	writer.Start(func(ctx context.Context) {
		for i := 0; routine.Sleep(ctx, 200*time.Millisecond) == nil; i++ {
			_, _ = client.Put(ctx, "k", fmt.Sprint(i, strings.Repeat("v", 100_000))) // the last one is cancelled
		}
	})
	return func() {
		writer.Stop()
		m.EndStalls()
	}
}

func partition(_ *testing.T, c *cluster.Cluster, m *cluster.Member) func() {
	c.Partition(m)
	return c.Heal
}
