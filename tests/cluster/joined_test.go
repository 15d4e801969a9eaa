package cluster_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// memberList returns the member list, with the peer URL and the role of each member.
func memberList(t *testing.T, c *cluster.Cluster) (list []string) {
	t.Helper()
	resp, err := c.Client().MemberList(ctx)
	must(t, err)
	for _, m := range resp.Members {
		role := " voter"
		if m.IsLearner {
			role = " learner"
		}
		list = append(list, strings.Join(m.PeerURLs, ",")+role)
	}
	slices.Sort(list)
	return list
}

func TestJoinedClusterForms(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		want := []string{"http://127.0.1.1:2380 voter", "http://127.0.1.2:2380 voter", "http://127.0.1.3:2380 voter"}
		if got := memberList(t, c); !slices.Equal(got, want) {
			t.Errorf("members %v, want %v", got, want)
		}
		for _, m := range c.Members() {
			m.Stop()
		}
		for _, m := range c.Members() {
			m.Run()
		}
		for _, m := range c.Members() {
			m.AwaitReady()
		}
		if v, _ := c.Get("k"); v != "v" {
			t.Errorf("k is %q after a restart", v)
		}
	})
}

// A machine that loses its disk joins again under a new ID, and gets its vote back.
func TestEmptiedDiskJoinsAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		m := c.Member(1)
		before := m.Server().ID()
		m.Kill()
		m.Wipe()
		m.Run()
		m.AwaitReady()
		c.Wait("m1 to vote again", m.IsVoter)
		if m.Server().ID() == before {
			t.Error("the machine has its old ID")
		}
		c.Put("k", "w")
	})
}

// A machine that starts with an old copy of its disk joins again, too.
func TestOldDiskJoinsAgain(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		m := c.Member(1)
		before := m.Server().ID()
		m.Stop()
		old := t.TempDir()
		must(t, os.CopyFS(old, os.DirFS(m.DataDir())))
		m.Run()
		m.AwaitReady()
		for range 3 {
			c.Put("k", "w")
			time.Sleep(2 * time.Minute) // the members publish how far their logs reach
		}
		m.Kill()
		m.Wipe()
		must(t, os.CopyFS(m.DataDir(), os.DirFS(old)))
		m.Run()
		c.Wait("m1 to vote again", func() bool { return m.Server() != nil && m.Server().ID() != before && m.IsVoter() })
		m.AwaitReady()
	})
}

// More machines join as learners. After a removal, a machine sets its data aside and joins anew.
func TestMoreMachinesJoin(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		m := c.JoinMember()
		c.JoinMember()
		want := []string{
			"http://127.0.1.1:2380 voter", "http://127.0.1.2:2380 voter", "http://127.0.1.3:2380 voter",
			"http://127.0.1.4:2380 learner", "http://127.0.1.5:2380 learner",
		}
		if got := memberList(t, c); !slices.Equal(got, want) {
			t.Errorf("members %v, want %v", got, want)
		}
		id := m.Server().ID()
		m.Stop()
		if _, err := c.Client().MemberRemove(ctx, id); err != nil {
			t.Fatal(err)
		}
		m.Run()
		c.Wait("m3 to join anew", func() bool { return m.Server() != nil && m.Server().ID() != id })
		m.AwaitReady()
		if got := memberList(t, c); !slices.Equal(got, want) {
			t.Errorf("members %v, want %v", got, want)
		}
		entries, err := os.ReadDir(m.DataDir())
		if err != nil || !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "member.old-") }) {
			t.Errorf("the old data was not set aside: %v, %v", entries, err)
		}
	})
}

// The machines are started one after the other, with long pauses. None of them founds a cluster alone.
func TestMachinesStartLate(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.LongRun())
		for _, m := range c.Members() {
			m.Stop()
			m.Wipe()
		}
		for _, m := range c.Members() {
			for _, started := range c.Members() {
				if started.Running() {
					t.Errorf("%s has started before all machines were there", started.Name)
				}
			}
			m.Run()
			time.Sleep(10 * time.Minute)
		}
		for _, m := range c.Members() {
			m.AwaitReady()
		}
		c.Put("k", "v")
	})
}

// While a machine was off, it was replaced, and so were all members that it knows. It learns this from a member that it does not know.
func TestMachineMeetsOnlyStrangers(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.LongRun())
		wantVoters(t, c, 3)
		c.Put("k", "v")
		away := c.Member(0)
		away.Kill()
		added := c.JoinMember()
		c.WaitFor(15*time.Minute, "the new machine to become a voter", added.IsVoter)
		for i, m := range c.Members()[1:3] {
			m.Kill()
			m.Wipe()
			m.Host = "127.0.9." + string(rune('1'+i))
			m.Reconfigure(func(c *config.Config) { c.Join = []string{added.Host} })
			m.Run()
			m.AwaitReady()
			c.WaitFor(15*time.Minute, m.Name+" to become a voter", m.IsVoter)
		}
		away.Reconfigure(func(c *config.Config) { c.Join = []string{added.Host} })
		away.Run()
		away.AwaitReady()
		c.Refresh()
	})
}

// The leader has a new address. A machine that joins must find it there, because only the leader can send it the data.
func TestMachineJoinsMovedLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		m := c.Member(1)
		m.Stop()
		m.Host = "127.0.9.1"
		m.Run()
		m.AwaitReady()
		c.MoveLeader(m)
		c.JoinMember()
	})
}

// With a new address, a machine continues as the same member, and the others learn the address. This also works if all have moved at once.
func TestJoinedMembersMove(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		m := c.Member(1)
		id := m.Server().ID()
		m.Stop()
		m.Host = "127.0.9.1"
		m.Run()
		m.AwaitReady()
		isListed := func() bool {
			resp, err := c.Client().MemberList(ctx)
			return err == nil && slices.ContainsFunc(resp.Members, func(one *pb.Member) bool {
				return one.ID == id && slices.Equal(one.PeerURLs, []string{m.PeerURL()}) && slices.Equal(one.ClientURLs, []string{m.ClientURL()})
			})
		}
		c.Wait("the new address", isListed)
		var list []string
		for i, m := range c.Members() {
			m.Stop()
			m.Host = "127.0.8." + string(rune('1'+i))
			list = append(list, m.Host)
		}
		for _, m := range c.Members() {
			m.Reconfigure(func(c *config.Config) { c.Join = list })
			m.Run()
		}
		for _, m := range c.Members() {
			m.AwaitReady()
		}
		c.Wait("the new address", isListed)
		if v, _ := c.Get("k"); v != "v" {
			t.Errorf("k is %q after the move", v)
		}
	})
}

// After a restart of all machines, each of them has the address that another one had before. The flags may contain the new address.
func TestJoinedMembersExchangeAddresses(t *testing.T) {
	for name, flags := range map[string]func(*config.Config){
		"found out": func(*config.Config) {},
		"in flags":  func(cfg *config.Config) { cfg.AdvertisePeerURLs = cfg.ListenPeerURLs },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined(), cluster.Configure(flags))
				c.Put("k", "v")
				for _, m := range c.Members() {
					m.Stop()
				}
				a, b, d := c.Member(0), c.Member(1), c.Member(2)
				a.Host, b.Host, d.Host = b.Host, d.Host, a.Host
				for _, m := range c.Members() {
					m.Run()
				}
				for _, m := range c.Members() {
					m.AwaitReady()
				}
				if v, _ := c.Get("k"); v != "v" {
					t.Errorf("k is %q after the move", v)
				}
				c.Wait("the new addresses", func() bool {
					return !slices.ContainsFunc(c.Members(), func(m *cluster.Member) bool {
						return !slices.ContainsFunc(m.Server().Members(), func(one membership.Member) bool {
							return one.ID == m.Server().ID() && slices.Equal(one.PeerURLs, []string{m.PeerURL()})
						})
					})
				})
			})
		})
	}
}

// All machines have moved, and the members of another cluster answer at their previous addresses.
func TestOthersAnswerAtPreviousAddresses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("k", "v")
		stranger := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
			return status.Error(codes.FailedPrecondition, "etcdserver: cluster ID mismatch")
		}))
		defer stranger.Stop()
		var list []string
		for i, m := range c.Members() {
			m.Stop()
			l, err := c.Network().Host(m.Host).Listen(2380)
			must(t, err)
			go stranger.Serve(l)
			m.Host = "127.0.8." + string(rune('1'+i))
			list = append(list, m.Host)
		}
		for _, m := range c.Members() {
			time.Sleep(10 * time.Second)
			m.Reconfigure(func(c *config.Config) { c.Join = list })
			m.Run()
		}
		for _, m := range c.Members() {
			m.AwaitReady()
		}
		if v, _ := c.Get("k"); v != "v" {
			t.Errorf("k is %q after the move", v)
		}
	})
}

// A question without its sender, which only a faulty or foreign program sends, is refused and does no harm.
func TestQuestionWithoutSender(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		conn, err := grpc.NewClient("passthrough:///"+c.Member(0).Host+":2380", grpc.WithContextDialer(c.Network().Host("stranger").Dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(t, err)
		defer conn.Close()
		stream, err := peerpb.NewJoiningClient(conn).Ask(ctx)
		must(t, err)
		question, err := proto.Marshal(&peerpb.JoiningQuestion{Admit: true})
		must(t, err)
		must(t, stream.Send(&peerpb.JoiningMessage{Content: question}))
		for err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("the question has ended with %v", err)
		}
		c.Put("k", "v")
	})
}

// All machines have joined the cluster of the first one. When the first one loses its disk, it must not found a second cluster.
func TestOnlyFounderLosesDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
		c.JoinMember()
		c.JoinMember()
		wantVoters(t, c, 3)
		c.WaitFor(time.Minute, "three voters", func() bool { return len(votersOf(t, c)) == len("m0 m1 m2") })
		c.Refresh()
		c.Put("k", "v")
		m := c.Member(0)
		m.Kill()
		m.Wipe()
		time.Sleep(10 * time.Second)
		m.Run()
		m.AwaitReady()
		resp, err := m.Client().Get(ctx, "k", clientv3.WithSerializable())
		must(t, err)
		if len(resp.Kvs) == 0 {
			t.Error("the machine has founded a second cluster")
		}
	})
}

// The machines in --join have left the cluster, and others continue it. One of the former machines returns without data, and alone. It joins the
// cluster although it does not know its members.
func TestFormerFounderFindsCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(2))
		time.Sleep(10 * time.Second)
		c.JoinMember().Promote()
		c.Put("k", "v")
		m := c.Member(0)
		time.Sleep(10 * time.Second)
		c.RemoveMember(m)
		c.RemoveMember(c.Member(0))
		m.Stop()
		m.Wipe()
		m.Run()
		defer m.Stop()
		m.AwaitReady()
		resp, err := m.Client().Get(ctx, "k", clientv3.WithSerializable())
		must(t, err)
		if len(resp.Kvs) == 0 {
			t.Error("the machine is in another cluster")
		}
	})
}

// A machine that is not in --join starts with another port for members.
func TestUnlistedMemberChangesPort(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		m := c.JoinMember()
		m.Stop()
		m.Reconfigure(func(cfg *config.Config) { cfg.ListenPeerURLs[0].Host = m.Host + ":2390" })
		m.Run()
		m.AwaitReady()
		c.Wait("the new port", func() bool { return slices.Contains(memberList(t, c), "http://"+m.Host+":2390 learner") })
	})
}
