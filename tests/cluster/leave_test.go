package cluster_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// noteOf returns the note that a member has left for its next start, or "" if there is none.
func noteOf(t *testing.T, m *cluster.Member) string {
	t.Helper()
	note, err := os.ReadFile(filepath.Join(m.DataDir(), "member", "snap", "rebuild.json"))
	if !errors.Is(err, fs.ErrNotExist) {
		must(t, err)
	}
	return string(note)
}

// A member that an operator removes knows that it has left on purpose. A member that the cluster removes by itself does not.
func TestRemovedMemberKnowsWhy(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(5))
		time.Sleep(replaceAfter)
		c.MoveLeader(c.Member(0))
		for _, removed := range []*cluster.Member{c.Leader(), c.Member(1)} { // first the leader, then a follower
			s := removed.Server()
			c.RemoveMember(removed)
			if !errors.Is(s.Err(), server.ErrLeft) {
				t.Errorf("%s has stopped with %v", removed.Name, s.Err())
			}
		}
		c.MoveLeader(c.Member(0))
		surplus := c.Member(2)
		s := surplus.Server()
		wantVoters(t, c, 2)
		expectVoters(t, c, time.Minute, "m2 m3")
		if note := noteOf(t, surplus); s.Err() == nil || errors.Is(s.Err(), server.ErrLeft) || note != "" {
			t.Errorf("%s has stopped with %v and the note %q", surplus.Name, s.Err(), note)
		}
	})
}

// An operator takes a machine out of the cluster, and stops it at once. When it starts later, it does not join again.
func TestStoppedRightAfterLeaving(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		time.Sleep(10 * time.Second)
		m := c.Member(1)
		_, err := m.Client().MemberRemove(ctx, m.Server().ID())
		must(t, err)
		m.Stop()
		m.Run()
		c.Wait("the machine to refuse", func() bool { return m.Ended() != nil || m.Running() && m.IsVoter() })
		if err := m.Ended(); !errors.Is(err, server.ErrRetired) || !strings.Contains(err.Error(), "on purpose") {
			t.Errorf("the machine has started again, with %v", err)
		}
		c.Forget(m)
	})
}

// The leader hands over leadership before its removal. The next leader removes it, and reaches it more slowly than the other member.
func TestRemovedLeaderLearnsOfIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		time.Sleep(10 * time.Second)
		leader := c.Member(0)
		c.MoveLeader(leader)
		for _, other := range c.Members()[1:] {
			c.SlowLink(leader, other, 50*time.Millisecond, 0)
		}
		s := leader.Server()
		_, err := c.Member(1).Client().MemberRemove(ctx, s.ID())
		must(t, err)
		c.Forget(leader)
		if !errors.Is(s.Err(), server.ErrLeft) {
			t.Errorf("the removed leader has stopped with %v", s.Err())
		}
	})
}

// A machine has just lost power, and the others have not noticed it yet. The removal of another voter would leave no majority.
func TestRemovalRightAfterSilentLoss(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.MoveLeader(c.Member(0))
		time.Sleep(10 * time.Second)
		c.Member(2).Pause()
		_, err := c.Member(0).Client().MemberRemove(ctx, c.Member(1).Server().ID())
		wantErr(t, "the removal", err, rpctypes.ErrUnhealthy)
		c.Put("k", "v")
	})
}
