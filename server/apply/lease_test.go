package apply

import (
	"errors"
	"path/filepath"
	"testing"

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
