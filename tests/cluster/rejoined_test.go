package cluster_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// All machines lose their disks, one after the other. Each of them then reads in the log which IDs the others had before.
func TestAllDisksAreReplaced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		for range 2 {
			for _, m := range c.Members() {
				m.Kill()
				m.Wipe()
				m.Run()
				m.AwaitReady()
				c.Wait(m.Name+" to vote again", m.IsVoter)
				time.Sleep(10 * time.Second)
			}
		}
		if v, _ := c.Get("k"); v != "v" {
			t.Errorf("k is %q", v)
		}
	})
}

// A machine loses its disk again before the member list says that it has started. It must not continue under the same ID, because the leader counts
// on the entries that were on this disk.
func TestDiskIsLostTwice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		m := c.PrepareJoined()
		for _, one := range c.Members()[:3] {
			c.SlowLink(m, one, 200*time.Millisecond, 0)
		}
		m.Run()
		c.Wait("the first entries", func() bool { return m.Server() != nil && m.Server().Revision() > 1 })
		select {
		case <-m.Server().Ready():
			t.Fatal("the member is already ready")
		default:
		}
		id := m.Server().ID()
		m.Kill()
		m.Wipe()
		m.Run()
		m.AwaitReady()
		if m.Server().ID() == id {
			t.Error("the member has its old ID")
		}
	})
}

// The only member that is left is not in --join, and all machines in the list return without data. They join it instead of founding a cluster,
// whenever they start.
func TestListedMachinesJoinTheSurvivor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
		listed, survivor := c.Member(0), c.JoinMember()
		c.Put("k", "v")
		c.WaitApplied()
		listed.Kill()
		listed.Wipe()
		survivor.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = true })
		time.Sleep(1500 * time.Millisecond) // between two of the slower rounds in which a member checks the addresses
		listed.Run()
		listed.AwaitReady()
		if listed.Status().Header.ClusterId != survivor.Status().Header.ClusterId {
			t.Fatal("the machine has founded a second cluster")
		}
		c.Refresh()
	})
}

// The leader and a standby are not in --join, and both have moved while the standby was off. They find each other through a third member.
func TestUnlistedMembersMove(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		leader, standby := c.JoinMember(), c.JoinMember()
		time.Sleep(10 * time.Second)
		leader.Promote()
		standby.Stop()
		leader.Stop()
		leader.Host, standby.Host = "127.0.9.1", "127.0.9.2"
		leader.Run()
		leader.AwaitReady()
		time.Sleep(15 * time.Second)
		c.MoveLeader(leader)
		standby.Run()
		standby.AwaitReady()
	})
}

// With --found-from, machines without data continue with a snapshot. Later, the flag has no effect, even on the machine that has restored it.
func TestFoundFromSnapshot(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "saved")
		file := filepath.Join(t.TempDir(), "snapshot")
		c.Leader().Snapshot(file)
		for _, m := range c.Members() {
			m.Kill()
			m.Wipe()
			m.Reconfigure(func(cfg *config.Config) { cfg.FoundFrom = file })
		}
		for _, m := range slices.Backward(c.Members()) { // the others are ready to found a cluster before m0 is
			m.Run()
			time.Sleep(time.Second)
		}
		for _, m := range c.Members() {
			m.AwaitReady()
		}
		if leader := c.Leader(); leader != c.Member(0) {
			t.Fatalf("%s has restored the snapshot", leader.Name)
		}
		expectVoters(t, c, 5*time.Minute, "m0 m1 m2")
		if v, _ := c.Get("k"); v != "saved" {
			t.Fatalf("k is %q after the founding", v)
		}
		c.Put("k", "later")
		time.Sleep(10 * time.Second)
		first := c.Member(0)
		first.Kill()
		first.Wipe()
		first.Run()
		first.AwaitReady()
		c.Wait("m0 to vote again", first.IsVoter)
		if resp, err := first.Client().Get(ctx, "k"); err != nil || string(resp.Kvs[0].Value) != "later" {
			t.Errorf("m0 has %v, %v", resp, err)
		}
	})
}

// All machines have set their data aside. They must not hide this behind a new, empty cluster.
func TestNoFoundingBesideOldData(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
		m := c.Member(0)
		m.Stop()
		aside := filepath.Join(m.DataDir(), "member.old-20000101T000000.000Z")
		must(t, os.Rename(filepath.Join(m.DataDir(), "member"), aside))
		m.Run()
		time.Sleep(time.Minute)
		if m.Running() {
			t.Fatal("the machine has founded a cluster")
		}
		must(t, os.RemoveAll(aside))
		m.AwaitReady()
	})
}

// All machines have --force-new-cluster-on with the name of the survivor, and keep the flag. A later restart must not remove the others again.
func TestForcedOnlyAfterLoss(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		c.WaitApplied()
		survivor := c.Member(1)
		for _, m := range c.Members() {
			if m.Stop(); m != survivor {
				m.Wipe()
			}
			m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewClusterOn = survivor.Name })
		}
		for _, m := range c.Members() {
			m.Run()
		}
		for _, m := range c.Members() {
			m.AwaitReady()
		}
		expectVoters(t, c, 5*time.Minute, "m0 m1 m2")
		survivor.Restart()
		for _, m := range c.Members() {
			m.Stop()
		}
		survivor.Run() // nobody answers it
		time.Sleep(time.Minute)
		for _, m := range []*cluster.Member{c.Member(0), c.Member(2)} {
			if len(survivor.Server().Members()) != 3 {
				t.Fatal("the survivor has removed members that were only stopped")
			}
			m.Run()
			m.AwaitReady()
		}
		if v, _ := c.Get("k"); v != "v" || len(survivor.Server().Members()) != 3 {
			t.Errorf("k is %q, and the members are %v", v, survivor.Server().Members())
		}
	})
}
