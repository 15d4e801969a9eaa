package boot

import (
	"slices"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Member 1 has lost its log, and a forced cluster answers at the addresses of the other two voters.
func TestHasGoneOver(t *testing.T) {
	r := &preflight{id: 1, clusterID: 7, run: "self", members: []membership.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	forced := func(at, id uint64) reply {
		return reply{expected: membership.Member{ID: at}, JoiningAnswer: &peerpb.JoiningAnswer{
			From: &peerpb.JoiningMachine{ClusterId: 7, MemberId: id, HasLeader: true}, Left: true, Refusal: transport.ErrOtherLineage.Error(),
		}}
	}
	added := reply{JoiningAnswer: &peerpb.JoiningAnswer{From: &peerpb.JoiningMachine{ClusterId: 7, MemberId: 4}, Members: []*pb.Member{{ID: 4}}}}
	for name, test := range map[string]struct {
		replies []reply
		want    bool
	}{
		"two members":                  {[]reply{forced(2, 2), forced(3, 9)}, true},
		"one member":                   {[]reply{forced(2, 2)}, false},
		"one member at both addresses": {[]reply{forced(2, 2), forced(3, 2)}, false},
		"an unknown voter answers":     {[]reply{forced(2, 2), forced(3, 9), added}, false},
	} {
		if got := r.hasGoneOver(test.replies, nil); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

// One volume is restored into another release, whose other pods are empty. They count as the lost voters, although the original cluster runs.
func TestCopiedPodMayBeForced(t *testing.T) {
	const service = "new.test.svc"
	cfg := &config.Config{Join: []string{service}, JoinStatefulSet: "new", ListMachines: func() ([]string, error) {
		return []string{"new-0." + service + ":2380", "new-1." + service + ":2380", "new-2." + service + ":2380"}, nil
	}}
	r := &preflight{cfg: cfg, id: 1, clusterID: 7, run: "self", record: lineage.Record{Cluster: 7, Lineage: 7}}
	for i, pod := range []string{"old-0", "old-1", "old-2"} {
		r.members = append(r.members, membership.Member{
			ID: uint64(i + 1), PeerURLs: []string{"http://" + pod + ".old.shop.svc:2380"},
		})
	}
	r.pending = slices.Clone(r.members)
	r.adoptPods()
	answer := func(url string, from *peerpb.JoiningMachine) reply {
		return reply{JoiningAnswer: &peerpb.JoiningAnswer{From: from}, url: url}
	}
	replies := []reply{
		answer("http://new-1."+service+":2380", &peerpb.JoiningMachine{}),
		answer("http://new-2."+service+":2380", &peerpb.JoiningMachine{}),
		answer("http://old-1.old.shop.svc:2380", &peerpb.JoiningMachine{ClusterId: 7, Lineage: 7, MemberId: 2, HasLeader: true}),
	}
	forces := func(replies []reply) bool {
		verdict, _ := r.factsFrom(replies, lineage.SharedFlag, 0).Decide()
		return verdict == lineage.Force
	}
	if !forces(replies) {
		t.Error("the majority does not count as lost")
	}
	removed := answer("", &peerpb.JoiningMachine{ClusterId: 7, Lineage: r.record.Lineage, MemberId: 9})
	if removed.Refusal = membership.ErrIDRemoved.Error(); forces(append(replies, removed)) {
		t.Error("it does not count that another member knows of the removal of this one")
	}
	r.pending = append(r.pending, membership.Member{ID: 4}, membership.Member{ID: 5})
	if forces(replies) {
		t.Error("the voters in the uncommitted part of the log do not count")
	}
}
