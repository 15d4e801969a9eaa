package identity

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const (
	thisRelease     = ""
	outdatedRelease = "0.5.0"
	upgradeInSteps  = "upgrade in steps, one release at a time, or stop all members and upgrade them together"
)

// stopAndInstall stops members, and chooses the release of their next start.
func stopAndInstall(release string, members ...*cluster.Member) {
	for _, m := range members {
		if m.Running() {
			m.Stop()
		}
		m.SetRelease(release)
	}
}

// restartWith stops members, starts them together with a release, and waits until they serve clients.
func restartWith(release string, members ...*cluster.Member) {
	stopAndInstall(release, members...)
	for _, m := range members {
		m.Launch()
	}
	for _, m := range members {
		m.WaitReady()
	}
}

// expectReport checks that the status of a member has a text, or that it names no release if text is empty.
func expectReport(t *testing.T, m *cluster.Member, text string) {
	t.Helper()
	status, err := m.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
	succeed(t, err)
	problems := strings.Join(status.Problems, "\n")
	if !strings.Contains(problems, text) || (text == "" && strings.Contains(problems, "runs Upkeep")) {
		t.Errorf("%s has the problems %q, want %q", m.Name, problems, text)
	}
}

func TestUpgradeFromThePreviousRelease(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		restartWith(server.PreviousRelease, c.Members()...)
		for _, m := range c.Members() {
			restartWith(thisRelease, m)
			time.Sleep(time.Minute)
			c.Put(m.Name, "1")
			c.WaitApplied()
			expectReport(t, m, "")
		}
	})
}

// The first member of an upgrade that skips a release stops. It can return to its release, or start with all others.
func TestUpgradeThatSkipsARelease(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		restartWith(outdatedRelease, c.Members()...)
		m := c.Member(0)
		stopAndInstall(thisRelease, m)
		m.Run()
		expectEnd(t, c, m, "m1 runs Upkeep 0.5.0 and m2 runs Upkeep 0.5.0, but the release of m0 works only beside "+
			server.PreviousRelease+" or later: "+upgradeInSteps)
		m.Kill()
		c.Put("refused", "1")
		restartWith(outdatedRelease, m)
		restartWith(thisRelease, c.Members()...)
		c.Put("upgraded", "1")
	})
}

func TestNewMemberOfAnOutdatedCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		restartWith(outdatedRelease, c.Members()...)
		m := c.PrepareJoined()
		m.Run()
		expectEnd(t, c, m, upgradeInSteps)
		m.Kill()
		c.Put("refused", "1")
		restartWith(thisRelease, c.Members()...)
	})
}

// A second voter must not stop, because the first one has lost its quorum by adding it.
func TestNewVoterOfAnOutdatedMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		restartWith(outdatedRelease, c.Member(0))
		c.AddMember(false)
		c.Put("together", "1")
	})
}

// A member that the upgrade has left out counts as down, whether it has kept running or returns later.
func TestStraggler(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		restartWith(outdatedRelease, c.Members()...)
		straggler, others := c.Member(0), c.Members()[1:]
		c.MoveLeader(straggler)
		restartWith(thisRelease, others...)
		for range 2 {
			written, err := others[0].Client().Put(t.Context(), "k", "v")
			succeed(t, err)
			time.Sleep(time.Minute)
			if straggler.Server().Revision() >= written.Header.Revision {
				t.Error("the outdated member has received a write")
			}
			expectReport(t, others[0], "m0 runs Upkeep 0.5.0")
			straggler.Launch()
		}
		restartWith(thisRelease, straggler)
		expectReport(t, others[0], "")
		c.WaitApplied()
	})
}

// An outdated member takes part for as long as there is no quorum without it.
func TestQuorumNeedsTheStraggler(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		straggler, lost, m := c.Member(0), c.Member(1), c.Member(2)
		stopAndInstall(outdatedRelease, straggler)
		straggler.Launch()
		time.Sleep(time.Minute)
		lost.Kill()
		straggler.WaitReady()
		c.MoveLeader(straggler)
		c.Put("together", "1")
		expectReport(t, m, "only because there is no quorum otherwise")

		lost.Restart()
		time.Sleep(time.Minute)
		written, err := m.Client().Put(t.Context(), "apart", "1")
		succeed(t, err)
		time.Sleep(time.Second)
		if straggler.Server().Revision() >= written.Header.Revision {
			t.Error("the outdated member still receives writes")
		}
		restartWith(thisRelease, straggler)
	})
}

// Neither of two voters has a quorum alone, so their upgrade may skip a release.
func TestUpgradeOfTwoMembersKeepsTheQuorum(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(2))
		restartWith(outdatedRelease, c.Members()...)
		for _, m := range c.Members() {
			restartWith(thisRelease, m)
			c.Put(m.Name, "1")
		}
	})
}

// An excluded voter is connected, but acknowledges nothing. So no change of the members may rely on it.
func TestStragglerDoesNotCountForAChange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(3))
		straggler, other, m := c.Member(0), c.Member(1), c.Member(2)
		stragglerID := straggler.Server().ID()
		stopAndInstall(outdatedRelease, straggler)
		straggler.Launch()
		time.Sleep(time.Minute)
		_, err := m.Client().MemberRemove(t.Context(), other.Server().ID())
		if !errors.Is(err, rpctypes.ErrUnhealthy) {
			t.Fatalf("the removal of %s has returned %v, want %v", other.Name, err, rpctypes.ErrUnhealthy)
		}
		_, err = m.Client().MemberAdd(t.Context(), []string{"http://m9:2380"})
		if !errors.Is(err, rpctypes.ErrUnhealthy) {
			t.Fatalf("the addition of a voter has returned %v, want %v", err, rpctypes.ErrUnhealthy)
		}
		_, err = m.Client().MemberRemove(t.Context(), stragglerID)
		succeed(t, err)
		straggler.Kill()
		c.Forget(straggler)
		c.Put("removed", "1")
	})
}

// A member that was down does not know who has become a voter since then.
func TestQuorumNeedsAnUnknownOutdatedVoter(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(3))
		m, lost, removed := c.Member(0), c.Member(1), c.Member(2)
		promoted := c.AddMember(true)
		restartWith(outdatedRelease, c.Members()...)
		stopAndInstall(thisRelease, m)
		time.Sleep(time.Minute)
		promoted.Promote()
		time.Sleep(time.Minute)
		c.RemoveMember(removed)
		lost.Kill()
		restartWith(thisRelease, m)
		c.Put("together", "1")
		restartWith(thisRelease, c.Members()...)
	})
}
