package apply

import (
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/schema"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// restoreInPlace applies a restore of the cluster's own data: the keys and leases stay, the revision passes all that
// clients may have seen, and the watchers are canceled. There are two sources of such a command:
//
//   - A forced member appends it to its log. It is a barrier, so members that join later get a state transfer instead
//     of a history that is about to be compacted.
//   - Each of the members that were restored one by one proposes it, with IfCompactedAt. So only the first one acts.
func (m *Machine) restoreInPlace(e raftnode.Entry, r *pb.OnlineRestoreRequest) raftnode.Result {
	current, compacted := m.Store.AppliedRevision(), m.Store.AppliedCompactRevision()
	isForced := r.IfCompactedAt == 0
	if !isForced && r.IfCompactedAt != compacted {
		m.commit(m.Backend.Begin(), e, current)
		return raftnode.Result{Value: RestoreResult{Revision: compacted}}
	}
	if !m.again {
		if hasHistory := current > max(compacted, 1); hasHistory && m.Safety != nil {
			m.Safety.KeepHistory(r.SafetySnapshot)
		}
		m.Hub.Pause()
		defer m.Hub.Reset()
	}
	rev := RevisionAfterRestore(max(current, r.NewestRevision))
	batch := m.Backend.Begin()
	m.Store.Skip(batch, rev)
	if isForced {
		batch.Put(schema.Upkeep, []byte(schema.UpkeepRestoreBarrier), schema.Uint64(e.Index))
	}
	m.commit(batch, e, current)
	m.Revisions.reset()
	m.Logger.Warn("raised the revision after a recovery, and compacted the history",
		zap.Int64("revision-before", current), zap.Int64("revision", rev), zap.Uint64("index", e.Index))
	return raftnode.Result{Value: RestoreResult{Revision: rev}, Barrier: isForced}
}
