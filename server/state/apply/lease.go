package apply

import (
	"github.com/upkeep-kv/upkeep/backend"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

func (m *Machine) leaseGrant(batch *backend.Batch, r *pb.LeaseGrantRequest) (any, error) {
	granted, err := m.Lessor.Grant(batch, r.ID, r.TTL)
	if err != nil {
		return nil, err
	}
	return &pb.LeaseGrantResponse{Header: &pb.ResponseHeader{}, ID: granted.ID, TTL: granted.TTL}, nil
}

// leaseRevoke deletes the lease and its keys, in key order and in one revision. It removes the lease before it
// publishes the revision. So if a reader first gets the store's revision, and then still finds the lease, the lease
// existed at that revision.
func (m *Machine) leaseRevoke(batch *backend.Batch, r *pb.LeaseRevokeRequest) (any, error) {
	keys, err := m.Lessor.Keys(r.ID)
	if err != nil {
		return nil, err
	}
	w, err := m.begin(batch)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		w.DeleteRange([]byte(key), nil)
	}
	m.Lessor.Remove(batch, r.ID)
	m.end(w)
	if m.KeysRevoked != nil && !m.again {
		m.KeysRevoked(len(keys))
	}
	return &pb.LeaseRevokeResponse{Header: &pb.ResponseHeader{}}, nil
}

// leaseCheckpoint records the remaining time of leases. As in etcd, the gate LeaseCheckpointPersist matters only below
// the cluster version 3.6. From that version on, checkpoints are always written to the database.
func (m *Machine) leaseCheckpoint(batch *backend.Batch, r *pb.LeaseCheckpointRequest) (any, error) {
	checkpoint := m.Lessor.Checkpoint
	if version := m.Members.Version(); version != "" && !membership.OlderVersion(version, "3.6.0") {
		checkpoint = m.Lessor.CheckpointDurably
	}
	for _, c := range r.Checkpoints {
		checkpoint(batch, c.ID, c.Remaining_TTL)
	}
	return &pb.LeaseCheckpointResponse{Header: &pb.ResponseHeader{}}, nil
}
