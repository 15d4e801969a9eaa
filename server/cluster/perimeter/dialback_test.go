package perimeter

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// translated is the address of a NAT. No name leads to it.
const translated = "203.0.113.200"

// withMembers lists m1, m2 and m3 as members that confirm their calls.
func (s *site) withMembers() *site {
	for i, name := range []string{"m1", "m2", "m3"} {
		s.add(uint64(i+1), name)
		s.publish(uint64(i+1), name, true)
	}
	return s
}

func startStatic(t *testing.T, flags ...string) *site {
	s := startWith(t, append([]string{
		"--name=m1", "--initial-advertise-peer-urls=http://m1:2380", "--listen-peer-urls=http://0.0.0.0:2380",
		"--initial-cluster=m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380",
	}, flags...)...)
	s.hasUsers = true
	return s.withMembers()
}

// admits checks the result of a call to m1, once earlier verdicts have expired.
func (s *site) admits(want bool, p *process) {
	s.t.Helper()
	time.Sleep(max(verdictLasts, noPassesLasts))
	err := p.call("m1")
	if (want && err != nil) || (!want && !strings.Contains(fmt.Sprint(err), phrases.UnknownCaller)) {
		s.t.Errorf("want admitted: %v; got %v", want, err)
	}
}

func TestMemberBehindANAT(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t).withMembers()
		member := s.process(2, translated).at("m2")
		s.admits(true, member)
		s.admits(false, s.process(2, translated)) // a neighbor that uses its name
		if err := member.call("m1"); err != nil {
			t.Errorf("the refusal of its neighbor affects the member: %v", err)
		}
		if err := s.CheckClient(t.Context(), translated); err != nil {
			t.Errorf("a client on its machine gets %v", err)
		}

		restarted := s.process(2, translated).at("m2")
		s.admits(true, restarted)
		s.admits(false, member)

		time.Sleep(memory + 2*refreshInterval)
		if s.CheckClient(t.Context(), translated) == nil {
			t.Error("the address is still admitted after the member has left it")
		}
	})
}

func TestPassIsForOneReceiver(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t).withMembers()
		member := s.process(2, translated).at("m2")
		// received returns the metadata that the process at a host gets from a call.
		received := func(host string, call func()) context.Context {
			calls := make(chan metadata.MD, 1)
			record := func(_ any, call grpc.ServerStream) error {
				md, _ := metadata.FromIncomingContext(call.Context())
				select {
				case calls <- md:
				default:
				}
				return nil
			}
			member.listen(host, grpc.NewServer(grpc.UnknownServiceHandler(record)))
			call()
			return metadata.NewIncomingContext(t.Context(), <-calls)
		}
		for name, test := range map[string]struct {
			call    context.Context
			isValid bool
		}{
			"another URL":    {received("elsewhere", func() { _ = member.call("elsewhere") }), false},
			"another member": {received("third", func() { member.AddPeer(3, []string{urlOf("third")}) }), false},
			"this member":    {received("first", func() { member.AddPeer(1, []string{urlOf("first")}) }), true},
		} {
			time.Sleep(verdictLasts)
			if err := s.CheckPeer(test.call, stranger); (err == nil) != test.isValid {
				t.Errorf("the pass for %s: %v", name, err)
			}
		}
	})
}

// The member list has another URL for m1 than --join.
func TestMemberIsCalledByAnotherName(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t)
		s.add(1, m1)
		newcomer := s.process(0, translated).at("m2")
		_ = newcomer.call("m1") // m1 finds out that this name is its own
		s.admits(true, newcomer)
	})
}

// m1 has missed the addition of m4.
func TestOtherMembersVouch(t *testing.T) {
	for cluster, vouches := range map[uint64]bool{clusterID: true, clusterID + 1: false} {
		virtual.Test(t, func(t *testing.T) {
			const m4 = "203.0.113.4"
			s := start(t).withMembers()
			s.process(2, m2).at("m2").Attach(nil, memberList{cluster: cluster, hosts: []string{"m1", "m2", m4}})
			s.admits(vouches, s.process(4, m4)) // it does not answer a dialback
			s.admits(vouches, s.process(4, translated).at(m4))
		})
	}
}

func TestRemovedMemberIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const m4 = "203.0.113.4"
		s := start(t).withMembers()
		s.add(4, m4)
		member := s.process(4, translated).at(m4)
		s.admits(true, member)
		s.Cluster.Apply(noBatch{}, membership.Change{
			Type: raftpb.ConfChangeRemoveNode, Member: membership.Member{ID: 4},
		})
		for began := time.Now(); time.Since(began) < memory+2*refreshInterval; time.Sleep(time.Second) {
			_ = member.call("m1")
		}
		s.admits(false, member)
	})
}

// Many strangers call while m3 is down.
func TestCallsBackAreBounded(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t).withMembers()
		member := s.process(2, translated).at("m2")
		if s.CheckPeer(t.Context(), m2) != nil || s.CheckClient(t.Context(), stranger) == nil || s.callsBack("m2") > 0 {
			t.Errorf("a listed peer and a client have caused %d calls back", s.callsBack("m2"))
		}
		const period = 10 * time.Second
		var strangers sync.WaitGroup
		for i := range 1000 {
			strangers.Go(func() { _ = s.CheckPeer(t.Context(), fmt.Sprintf("[2001:db8:66::%d]:1", i)) })
			time.Sleep(period / 1000)
		}
		if err := member.call("m1"); err != nil {
			t.Errorf("among the strangers, a member gets %v", err)
		}
		strangers.Wait()
		const failedDial = 2 * time.Second // the timeout of the transport
		for host, pause := range map[string]time.Duration{"m2": leastPause, "m3": failedDial} {
			if n, most := s.callsBack(host), int(period/pause)+2; n > most {
				t.Errorf("%d calls to %s, want at most %d", n, host, most)
			}
		}
		time.Sleep(time.Minute)
		before := s.callsBack("m2")
		time.Sleep(time.Hour)
		if n := s.callsBack("m2") - before; n > 0 {
			t.Errorf("%d calls back without a caller", n)
		}
	})
}

func TestWhenStaticClustersAreGuarded(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*site)
		isOpen bool
	}{
		"users":                       {func(*site) {}, false},
		"no users":                    {func(s *site) { s.hasUsers = false }, true},
		"an earlier release, or etcd": {func(s *site) { s.publish(3, "m3", false) }, true},
		"a member that has not run":   {func(s *site) { s.add(4, "203.0.113.4") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := startStatic(t)
				test.change(s)
				s.admits(test.isOpen, s.process(2, stranger))
				s.admits(true, s.process(2, translated).at("m2"))
			})
		})
	}
}

func TestMovedMemberInInitialCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const moved = "203.0.113.22"
		s := startStatic(t, "--initial-cluster=m1=http://m1:2380,m2="+urlOf(moved))
		s.admits(true, s.process(2, moved))
		s.admits(true, s.process(2, translated).at(moved))
	})
}

// withoutPasses is the peer service of a program that has no dialback.
type withoutPasses struct {
	peerpb.UnimplementedPeerServer
	list memberList
}

func (w withoutPasses) Members(ctx context.Context, r *peerpb.MembersRequest) (*peerpb.MembersResponse, error) {
	return w.list.Members(ctx, r)
}

// m2 cannot publish its program before it is admitted.
func TestMemberReturnsToAProgramWithoutPasses(t *testing.T) {
	for name, test := range map[string]struct {
		host    string
		cluster uint64
		joins   bool
		opens   bool
	}{
		"a member":             {host: "m2", cluster: clusterID, opens: true},
		"another cluster":      {host: "m2", cluster: clusterID + 1},
		"only in the flags":    {host: "retired", cluster: clusterID},
		"a member with --join": {host: "m2", cluster: clusterID, joins: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := startStatic(t, "--initial-cluster=m1=http://m1:2380,m0=http://retired:2380")
				if test.joins {
					s = start(t).withMembers()
				}
				server := grpc.NewServer()
				list := memberList{cluster: test.cluster, hosts: []string{"m1"}}
				peerpb.RegisterPeerServer(server, withoutPasses{list: list})
				s.admits(test.opens, s.process(2, translated).listen(test.host, server))

				s.admits(true, s.process(2, translated).at("m2"))
				s.admits(false, s.process(2, stranger))
			})
		})
	}
}

func TestBothSidesReportARefusal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStatic(t)
		member := s.process(2, translated) // m1 cannot reach it
		member.AddPeer(1, []string{urlOf("m1")})
		s.process(9, stranger).AddPeer(1, []string{urlOf("m1")}) // no member has this ID
		other := New(Config{ID: 2, Settings: s.Settings, Cluster: s.Cluster, Transport: member.Transport})
		time.Sleep(time.Minute)

		lines := s.PeerRefusals()
		const want = "m1 refuses calls in the name of m2, whose peer URL is http://m2:2380, because " + translated +
			" is neither in --initial-cluster nor the address of a member"
		if len(lines) != 1 || !strings.HasPrefix(lines[0], want) || !slices.Equal(other.PeerRefusals(), lines) {
			t.Errorf("m1 reports %q, and m2 %q", lines, other.PeerRefusals())
		}
		member.at("m2")
		time.Sleep(2 * callBackTimeout)
		if lines := slices.Concat(s.PeerRefusals(), other.PeerRefusals()); lines != nil {
			t.Errorf("after the refusal has ended: %q", lines)
		}
	})
}
