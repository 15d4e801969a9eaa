package mixed

import (
	"context"
	"fmt"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestRemovedWhileDown checks that a member that was removed while it was down learns this from members that run the
// other program, and stops.
func TestRemovedWhileDown(t *testing.T) {
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	c := proc.Start(t, etcd, 4, "--strict-reconfig-check=false")
	watchLogs(t, c)
	for _, m := range c.Members[:1] {
		change(m, upkeep)
	}
	remove(t, c, c.Members[0])
	for _, m := range c.Members[1:3] {
		change(m, upkeep)
	}
	remove(t, c, c.Members[3])
}

func remove(t *testing.T, c *proc.Cluster, m *proc.Member) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	status := m.Status()
	m.Stop()
	if _, err := c.Client().MemberRemove(ctx, status.Header.MemberId); err != nil {
		t.Fatal(err)
	}
	m.Launch()
	m.WaitExit()
}

// TestLeaderIsRemoved removes the leader with a request to a member that runs the other program. Another member takes over first, so clients need
// not wait for an election.
func TestLeaderIsRemoved(t *testing.T) {
	needsUpkeep(t)
	for _, runs := range []string{"etcd", "upkeep"} {
		t.Run("the leader runs "+runs, func(t *testing.T) {
			t.Parallel()
			c := proc.Start(t, proc.Peer(t, "etcd"), 3, "--strict-reconfig-check=false")
			change(c.Members[0], ourProgram(t, "etcd"))
			leader, asked := c.Members[0], c.Members[1]
			if runs == "etcd" {
				leader, asked = asked, leader
			}
			c.MoveLeader(c.Client(), leader)
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			wait.Until(t, asked.Name+" knows the leader", func() bool { return asked.Status().Leader == leader.Status().Header.MemberId })
			status := asked.Status()
			if _, err := asked.Client().MemberRemove(ctx, status.Leader); err != nil {
				t.Fatal(err)
			}
			if runs == "etcd" {
				waitOutput(t, leader, fmt.Sprintf("starts to transfer leadership to %x", status.Header.MemberId))
			} else {
				waitOutput(t, leader, "transferring leadership, because this member is being removed")
			}
			leader.WaitExit()
			if _, err := asked.Client().Put(ctx, "k", "v"); err != nil {
				t.Error(err)
			}
		})
	}
}
