package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// operate returns a client of the maintenance service.
func operate(c *cluster.Cluster) upkeeppb.UpkeepClient {
	return upkeeppb.NewUpkeepClient(c.Client().ActiveConnection())
}

// replaceAfter is the time after which the cluster replaces a lost voter in most tests. It is short, because every virtual hour costs time.
const replaceAfter = time.Minute

// wantVoters sets the wanted number of voters, for all members.
func wantVoters(t *testing.T, c *cluster.Cluster, n int32) {
	t.Helper()
	setMembersPolicy(t, c, &schedulepb.MembersPolicy{Voters: n, All: true, ReplaceAfter: int64(replaceAfter)})
}

func setMembersPolicy(t *testing.T, c *cluster.Cluster, p *schedulepb.MembersPolicy) {
	t.Helper()
	_, err := operate(c).SetPolicy(ctx, &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{Members: p}})
	must(t, err)
}

// votersOf returns the names of the voters, separated by spaces.
func votersOf(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	list, err := c.Client().MemberList(ctx)
	must(t, err)
	var names []string
	for _, m := range slices.DeleteFunc(list.Members, func(m *pb.Member) bool { return m.IsLearner }) {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// expectVoters waits until the cluster has the given voters, and updates the list of members in c.
func expectVoters(t *testing.T, c *cluster.Cluster, patience time.Duration, want string) {
	t.Helper()
	c.WaitFor(patience, "the voters "+want, func() bool { return votersOf(t, c) == want })
	c.Refresh()
}

// After one command, a cluster that was started with --initial-cluster replaces a voter that is lost.
func TestLostVoterIsReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LongRun())
		c.AddMember(true)
		setMembersPolicy(t, c, &schedulepb.MembersPolicy{Voters: 3, All: true})
		c.Member(2).Kill()
		time.Sleep(9 * time.Minute)
		if got := votersOf(t, c); got != "m0 m1 m2" {
			t.Fatalf("after 9 minutes, the voters are %s", got)
		}
		expectVoters(t, c, 2*time.Minute, "m0 m1 m3")
		// The new voter counts: the cluster survives the loss of another one.
		c.Member(0).Kill()
		c.Put("k", "v")
		c.Member(0).Restart()
	})
}

// One of three machines is lost, and there is no standby. A new machine, started with the same command, takes its place.
func TestNewMachineReplacesLostOne(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.LongRun())
		c.Put("k", "v")
		lost := c.Member(1)
		lost.Kill()
		time.Sleep(replaceAfter)
		added := c.JoinMember()
		c.WaitFor(15*time.Minute, "the new machine to become a voter", added.IsVoter)
		if lost.IsVoter() {
			t.Error("the lost machine is still a voter")
		}
		c.Forget(lost)
		c.Refresh()
	})
}

// slowLinks delays all messages between the members, so that each membership change takes a while.
func slowLinks(c *cluster.Cluster) {
	for i, a := range c.Members() {
		for _, b := range c.Members()[:i] {
			c.SlowLink(a, b, 50*time.Millisecond, 0)
		}
	}
}

// loseOne starts a cluster of three voters and a standby, loses the voter m2 for good, and returns at the moment between the removal of m2 and the
// promotion of the standby m3. The leader is m0.
func loseOne(t *testing.T) *cluster.Cluster {
	t.Helper()
	c := cluster.Start(t)
	c.AddMember(true)
	c.MoveLeader(c.Member(0))
	slowLinks(c)
	wantVoters(t, c, 3)
	lost := c.Member(2)
	id := lost.Server().ID()
	lost.Kill()
	c.WaitFor(2*replaceAfter, "the removal of m2", func() bool {
		return !slices.ContainsFunc(c.Member(0).Server().Members(), func(m membership.Member) bool {
			return m.ID == id
		})
	})
	if !slices.ContainsFunc(c.Member(0).Server().Members(), func(m membership.Member) bool { return m.IsLearner }) {
		t.Fatal("the standby was promoted before the lost voter was removed")
	}
	c.Forget(lost)
	return c
}

// The leader dies between the two steps of a replacement. The next one completes it.
func TestLeaderDiesDuringReplacement(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := loseOne(t)
		c.Member(0).Kill()
		time.Sleep(10 * time.Second)
		c.Member(0).Restart()
		expectVoters(t, c, 2*time.Minute, "m0 m1 m3")
		c.Put("k", "v")
	})
}

// The standby dies when it is about to become a voter. The two remaining voters do not depend on it.
func TestStandbyDiesDuringReplacement(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := loseOne(t)
		standby := c.Member(2)
		standby.Kill()
		c.Put("k", "v")
		time.Sleep(replaceAfter)
		c.Put("k", "w")
		standby.Restart()
		expectVoters(t, c, 6*time.Minute, "m0 m1 m3") // the failed promotion is repeated after 5 minutes
	})
}

// Voters that return in time are not replaced, however often they are down. The clock of the leader makes no difference.
func TestVoterReturnsInTime(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.AddMember(true)
		wantVoters(t, c, 3)
		away := c.Member(2)
		for range 3 {
			away.Kill()
			time.Sleep(replaceAfter / 2)
			c.Leader().JumpClock(24 * time.Hour)
			time.Sleep(replaceAfter / 3)
			c.Leader().JumpClock(-48 * time.Hour)
			away.Restart()
			time.Sleep(replaceAfter / 3)
		}
		if got := votersOf(t, c); got != "m0 m1 m2" {
			t.Fatalf("the voters are %s", got)
		}
	})
}

// All members are down for a night. In the morning, one of them starts later than the others, and keeps its vote.
func TestOneStartsLate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.AddMember(true)
		wantVoters(t, c, 3)
		late := c.Member(2)
		late.Kill()
		time.Sleep(replaceAfter / 2)
		for _, m := range c.Members() {
			if m != late {
				m.Kill()
			}
		}
		time.Sleep(12 * time.Hour)
		for _, m := range c.Members() {
			if m != late {
				m.Launch()
			}
		}
		time.Sleep(replaceAfter * 3 / 4)
		if got := votersOf(t, c); got != "m0 m1 m2" {
			t.Fatalf("the voters are %s", got)
		}
		late.Restart()
	})
}

// The wanted number of voters changes, while leaders die again and again.
func TestWantedVotersChange(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Configure(func(cfg *config.Config) { cfg.MaxLearners = 2 }))
		c.AddMember(true)
		c.AddMember(true)
		for _, step := range []struct {
			wanted int32
			voters string
		}{{5, "m0 m1 m2 m3 m4"}, {3, "m0 m1 m2"}, {1, "m0"}} {
			c.MoveLeader(c.Member(0)) // the leader would be removed last, so others would be left
			wantVoters(t, c, step.wanted)
			for range 3 {
				time.Sleep(5 * time.Second)
				if len(c.Members()) < 3 {
					break
				}
				leader := c.Leader()
				leader.Kill()
				c.NewLeader(leader)
				leader.Restart()
				time.Sleep(time.Second) // the restarted member connects to all others, which it needs to win an election
				c.MoveLeader(c.Member(0))
				c.Refresh()
			}
			c.WaitFor(10*replaceAfter, "the voters "+step.voters, func() bool { return votersOf(t, c) == step.voters })
			c.Refresh()
			c.Put("k", step.voters)
		}
	})
}

// An operator replaces a voter by hand. The cluster must not remove another one in between.
func TestOperatorReplacesVoter(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		wantVoters(t, c, 3)
		time.Sleep(2 * replaceAfter)
		c.AddMember(false)
		time.Sleep(replaceAfter * 3 / 4)
		c.RemoveMember(c.Member(1))
		time.Sleep(2 * replaceAfter)
		if got := votersOf(t, c); got != "m0 m2 m3" {
			t.Fatalf("the voters are %s", got)
		}
	})
}

// If all voters were started with --join, the cluster keeps their number without a command.
func TestFoundersAreKept(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		var hosts []string
		for _, m := range c.Members() {
			hosts = append(hosts, m.Host)
		}
		for _, m := range c.Members() {
			if policy := m.Server().Maintenance().Policy; policy != nil {
				t.Fatalf("the policy is %v before all members were started with --join", policy)
			}
			m.Reconfigure(func(cfg *config.Config) { cfg.InitialCluster, cfg.Join = nil, hosts })
		}
		c.Wait("the wanted number of voters", func() bool { return c.Leader().Server().Maintenance().Policy.GetMembers().GetVoters() == 3 })
	})
}

// One member continues with restored data, and the other machines in --join come later. All of them become voters.
func TestRestoredMemberGetsCompany(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		join := func(cfg *config.Config) {
			cfg.InitialCluster, cfg.InitialClusterState = nil, config.ClusterNew
			cfg.Join, cfg.MaxLearners = []string{"127.0.1.1", "127.0.1.2", "127.0.1.3"}, 16
		}
		c.Member(0).Reconfigure(join)
		for range 2 {
			m := c.PrepareJoined()
			m.Reconfigure(join)
			m.Run()
			m.AwaitReady()
		}
		expectVoters(t, c, 5*time.Minute, "m0 m1 m2")
	})
}
