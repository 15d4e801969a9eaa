package boot

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/wal"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A start usually needs only the log entries after the last raft snapshot, because the database includes the others. Older entries stay on
// the disk, in up to --max-wals segments. If the database was lost, or replaced with an old copy, these entries may be enough to rebuild it.
//
// A member rebuilds its database from the log only if the cluster has no other members. Otherwise it fetches the database of another
// member, after checking that the majority has the same history.

// Reasons not to rebuild the state from the log.
var (
	errNotAlone = errors.New("other members have the state")
	errRestored = errors.New("the log has an online restore, whose data are not in it")
)

// replayFrom reads the log again, so that b.found contains all entries that the database lacks. applied is the applied index of the
// database, or 0 if there is no usable database. If the log is incomplete, or if there are other members, replayFrom changes nothing and
// returns an error.
func (b *Boot) replayFrom(applied uint64) error {
	if b.found == nil {
		return wal.ErrNotFound
	}
	if !isAlone(b.found) {
		return errNotAlone
	}
	longer, err := wal.LoadFor(b.Disk.Files(), b.dir.WAL, applied)
	if err != nil {
		return err
	}
	isLost := func(e *raftpb.Entry) bool { return e.GetIndex() > applied && needsFile(e) }
	if slices.ContainsFunc(longer.Entries, isLost) {
		return errRestored
	}
	if err := b.checkReplay(longer, applied); err != nil {
		return err
	}
	b.Logger.Info("replaying log entries from before the last raft snapshot", zap.Uint64("applied-index", applied),
		zap.Uint64("snapshot-index", b.found.Snapshot.GetIndex()), zap.Uint64("last-index", endOf(longer).Index))
	b.found = longer
	return nil
}

// CanReplay reports whether a start could rebuild the database from the log alone. It reads the whole log, which may be
// in use, until the answer is no.
func (b *Boot) CanReplay() bool {
	if b.logIncomplete.Load() {
		return false
	}
	trial := &Boot{Options: b.Options, dir: b.dir}
	trial.Logger = zap.NewNop()
	var err error
	for range 3 { // a record that is being appended may look damaged
		if trial.found, err = trial.loadLog(); err == nil {
			err = trial.replayFrom(0)
		}
		if !errors.Is(err, wal.ErrCorrupt) {
			break
		}
	}
	b.logIncomplete.Store(err != nil && !errors.Is(err, errNotAlone))
	return err == nil
}

// isAlone reports whether the owner of the log is the only member of its cluster.
func isAlone(log *wal.Recovered) bool {
	members := rolesAtStart(log)
	return members.follow(log.Entries) == nil && members.isOnly(log.Metadata.GetNodeID())
}

// restoreIn returns the online restore in an entry, or nil.
func restoreIn(e *raftpb.Entry) *pb.OnlineRestoreRequest {
	var r pb.InternalRaftRequest
	if raftnode.IsPlain(e) || r.UnmarshalVT(e.GetData()) != nil {
		return nil
	}
	return r.OnlineRestore
}

// needsFile reports whether an entry cannot be applied again, because it restores a file that is gone after the first
// time.
func needsFile(e *raftpb.Entry) bool {
	restore := restoreIn(e)
	return restore != nil && !restore.InPlace
}

// rolesAtStart returns the members at the start of a log. The log has only their IDs and roles.
func rolesAtStart(log *wal.Recovered) *replayedMembers {
	return newMembership(membersOf(wal.ToConfState(log.Snapshot.GetConfState()))...)
}
