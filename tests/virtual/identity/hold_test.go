package identity

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func unforce(cfg *config.Config) { cfg.ForceNewCluster = false }

// cutPower kills the machines, and starts them all at once.
func cutPower(machines ...*cluster.Member) {
	kill(machines...)
	for _, m := range machines {
		m.Run()
	}
}

// expectWrites checks that the members acknowledge writes after some time.
func expectWrites(t *testing.T, after time.Duration, members ...*cluster.Member) {
	t.Helper()
	time.Sleep(after)
	for _, m := range members {
		if !accepts(m, "k") {
			t.Fatalf("%s takes no writes: %s", m.Name, rivalOf(m))
		}
	}
}

func remove(t *testing.T, through *cluster.Member, id uint64) {
	t.Helper()
	through.AwaitReady()
	_, err := through.Client().MemberRemove(t.Context(), id)
	succeed(t, err)
}

// grow adds a second voter to a forced member, and returns it.
func grow(c *cluster.Cluster, forced *cluster.Member) *cluster.Member {
	forced.Reconfigure(unforce)
	var heir *cluster.Member
	if forced.Server().Members()[0].Joined {
		heir = c.JoinMember()
		c.Wait("the new member to vote", heir.IsVoter)
	} else {
		heir = c.AddMember(false)
	}
	time.Sleep(5 * time.Second)
	return heir
}

// One of the two voters of the forced cluster is left. The old members wait only while that cluster has a majority.
func TestSuccessorWithoutMajorityHoldsNobody(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		forced, old := forceFirst(c)
		heir := grow(c, forced)
		heir.Kill()
		run(t, old...)
		expectWrites(t, 25*time.Second, old...)
		cutPower(old...)
		expectWrites(t, 25*time.Second, old...)
		heir.Restart()
		expectWaiting(t, 10*time.Second, old...)
		forced.Kill()
		expectWrites(t, 25*time.Second, old...)
		heir.Kill()
	})
}

// The forced cluster has no leader yet when the old members meet it for the first time.
func TestSuccessorElectsLater(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		forced, old := forceFirst(c)
		heir := grow(c, forced)
		heir.Kill()
		run(t, old...)
		expectWaiting(t, 10*time.Second, old...)
		heir.Restart()
		expectWaiting(t, 30*time.Second, old...)
	})
}

// The forced member joins the old cluster without its data, which replaces its ID. Its heir is forced afterwards.
func TestReplacingChoosesSide(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		time.Sleep(time.Second)
		forced, old := forceFirst(c)
		heir := grow(c, forced)
		run(t, old...)
		expectWaiting(t, 10*time.Second, old...)
		kill(forced, heir)
		forced.Wipe()
		old[0].AwaitReady()
		forced.Run()
		forced.AwaitReady()
		heir.Reconfigure(force)
		heir.Restart()
		expectWrites(t, 20*time.Second, old...)
		cutPower(old...)
		expectWrites(t, 5*time.Second, old...)
		kill(forced, heir)
	})
}

// The old cluster has never had the member that was forced last, so the status must name the first one.
func TestSuccessorOfSuccessor(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		forced, old := forceFirst(c)
		id := forced.Server().ID()
		heir := grow(c, forced)
		kill(forced, heir)
		heir.Reconfigure(force)
		heir.Restart()
		run(t, old[0]) // alone, because only the calls of the heir reveal it
		time.Sleep(15 * time.Second)
		expectRival(t, fmt.Sprintf("`upkeepctl member remove %x`", id), old[0])
		heir.Kill()
		run(t, old[1])
		remove(t, old[0], id)
		heir.Restart()
		expectWrites(t, 20*time.Second, old...)
		cutPower(old...)
		expectWrites(t, 5*time.Second, old...)
	})
}

// A held member is down while its cluster removes the forced one. Then it is needed for a majority, or it is not.
func TestHeldMemberLearnsOfChoice(t *testing.T) {
	for name, down := range map[string]int{"a majority runs": 0, "it completes the majority": 1} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Members(5))
				time.Sleep(time.Second)
				forced, old := forceFirst(c)
				id, late := forced.Server().ID(), old[3]
				for _, m := range old {
					m.Run()
				}
				defer kill(old[down:]...)
				expectWaiting(t, 10*time.Second, old...)
				kill(late, forced)
				remove(t, old[0], id)
				time.Sleep(time.Second)
				kill(old[:down]...)
				forced.Restart()
				time.Sleep(5 * time.Second)
				late.Run()
				expectWrites(t, 10*time.Second, late)
			})
		})
	}
}

// One of two voters has a forgotten flag, and was held. It boots first after a power cut.
func TestHeldMemberIgnoresOldFlag(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		m.Reconfigure(force)
		other := c.AddMember(false)
		time.Sleep(time.Second)
		kill(m, other)
		other.Reconfigure(force)
		other.Restart()
		m.Run()
		expectWaiting(t, 10*time.Second, m)
		expectRival(t, "has no majority without them, so stop all other members, restart this member once", m)
		other.Kill()
		expectAskedAgain(t, m)
		other.Restart()
		cutPower(m)
		expectWrites(t, 20*time.Second, m)
		kill(m, other)
	})
}

// The old cluster was chosen, and loses its majority later. The forced member still runs, but is no reason to refuse.
func TestChosenSideCanBeForced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		time.Sleep(time.Second)
		forced, old := forceFirst(c)
		id := forced.Server().ID()
		forced.Kill()
		run(t, old[0])
		old[1].Run()
		remove(t, old[0], id)
		time.Sleep(time.Second)
		forced.Restart()
		kill(old...)
		old[0].Reconfigure(force)
		old[0].Run()
		expectWrites(t, 10*time.Second, old[0])
	})
}

// The machine of the forced member is switched off, so nothing says that the member has stopped.
func TestHoldBesideUnreachableSuccessor(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		forced, old := forceFirst(c)
		run(t, old...)
		expectWaiting(t, 10*time.Second, old...)
		for _, m := range old {
			c.Network().Partition(forced.Host, m.Host)
		}
		forced.Kill()
		expectWaiting(t, time.Minute, old...)
		expectRival(t, "If that cluster has stopped, restart this member", old...)
		cutPower(old...)
		expectWrites(t, 30*time.Second, old...)
	})
}

func TestHoldBesideMemberWithOtherSecret(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		time.Sleep(time.Second)
		forced, old := forceFirst(c)
		for _, m := range append(old, forced) {
			secret := filepath.Join(t.TempDir(), "secret")
			succeed(t, os.WriteFile(secret, fmt.Append(nil, "the secret of the forced member: ", m == forced), 0o600))
			m.Reconfigure(func(cfg *config.Config) { cfg.JoinTokenFile = secret })
		}
		run(t, old...)
		expectWaiting(t, 30*time.Second, old...)
		expectRival(t, "runs at "+forced.PeerURL(), old...)
		forced.Kill()
		expectWrites(t, 10*time.Second, old...)
	})
}
