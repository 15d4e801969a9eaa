package raftnode

import (
	"maps"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// The leader finds revocations and restores in forwarded entries, also in batches. It keeps each until it is applied,
// or until the member no longer leads.
func TestLeaseEndsAreKeptUntilApplied(t *testing.T) {
	var ends leaseEnds
	r := &raftState{role: raft.StateLeader}
	forward := func(index uint64, commands ...*pb.InternalRaftRequest) {
		var group []*proposal
		for _, c := range commands {
			c.Header = &pb.RequestHeader{ID: index}
			data, err := c.MarshalVT()
			if err != nil {
				t.Fatal(err)
			}
			group = append(group, &proposal{data: data})
		}
		ents := []*raftpb.Entry{{Index: &index, Data: encodeGroup(group, 0)}}
		ends.noteForwarded(ents)
		ends.noteReady(r, ents)
	}
	revoke := func(id int64) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}}
	}
	expect := func(applied uint64, want ...int64) {
		t.Helper()
		r.applied = applied
		ends.noteReady(r, nil)
		if got := slices.Sorted(maps.Keys(ends.at)); !slices.Equal(got, want) {
			t.Errorf("applied up to %d: the leases %v may end, want %v", applied, got, want)
		}
	}
	forward(1, &pb.InternalRaftRequest{Put: &pb.PutRequest{Lease: 6}}, revoke(7), revoke(0), revoke(8))
	expect(0, 7, 8)
	forward(2, revoke(7))
	forward(3, &pb.InternalRaftRequest{OnlineRestore: &pb.OnlineRestoreRequest{}})
	expect(1, everyLease, 7)
	expect(2, everyLease)
	r.role = raft.StateFollower
	expect(2)
}
