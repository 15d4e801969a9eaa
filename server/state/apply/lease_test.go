package apply

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Without the gate LeaseCheckpointPersist, the cluster version decides whether a checkpoint survives a restart.
func TestCheckpointsAreStoredFromVersion36(t *testing.T) {
	for version, want := range map[string]int64{"3.5.0": 3600, "3.6.0": 300, "3.7.0": 300} {
		virtual.Test(t, func(t *testing.T) {
			m := newMachine(t, filepath.Join(t.TempDir(), "db"))
			checkpoints := []*pb.LeaseCheckpoint{{ID: 7, Remaining_TTL: 300}}
			m.apply(
				&pb.InternalRaftRequest{ClusterVersionSet: &pb.ClusterVersionSetRequest{Ver: version}},
				&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 3600}},
				&pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{Checkpoints: checkpoints}},
			)
			if err := errors.Join(m.Backend.Flush(t.Context()), m.Lessor.Reload()); err != nil {
				t.Fatal(err)
			}
			m.Lessor.Promote(1, 0)
			if info, err := m.Lessor.TimeToLive(7, false); err != nil || info.Remaining != want {
				t.Errorf("version %s: the lease has %d s left (%v), want %d s", version, info.Remaining, err, want)
			}
		})
	}
}

// A member that receives its state must know the keys whose lease is missing, because a grant has to detach them.
func TestStateTransferKeepsOrphans(t *testing.T) {
	sent := filepath.Join(t.TempDir(), "sent")
	sender := newMachine(t, sent)
	sender.apply(
		&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 60}},
		&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a"), Lease: 7}},
	)
	sender.Store.Close()
	loseLease := []backend.Op{{Bucket: schema.Lease, Key: schema.LeaseKey(7), Delete: true}}
	m := newMachine(t, filepath.Join(t.TempDir(), "db"))
	err := errors.Join(sender.Backend.Close(), backend.Edit(sent, loseLease), m.Restore(sent, sender.index, 1))
	if got := m.Lessor.Orphans(7); err != nil || !slices.Equal(got, []string{"a"}) {
		t.Errorf("the orphans are %q (%v), want a", got, err)
	}
}
