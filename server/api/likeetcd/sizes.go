package likeetcd

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// etcd counts the pages that a commit has freed as in use until the next commit. It makes one after each full batch of
// a compaction, but none after the last. Our commits happen at other times, so this file tracks those that etcd would
// make, and hides the space that a compaction has freed since the latest of them.

// InUse returns the size in use that etcd would report for a file with the given true sizes. e may be nil.
func (e *Etcd) InUse(fileBytes, liveBytes int64) int64 {
	if e == nil {
		return liveBytes
	}
	if free := e.shownFree.Load(); free != nil {
		return max(liveBytes, fileBytes-*free)
	}
	return liveBytes
}

// capFree shows the space that is free at this moment, and hides any that is freed later.
func (e *Etcd) capFree() {
	s := e.self.Backend.Sizes()
	e.shownFree.Store(new(max(0, s.File-s.Live()-s.Pending)))
}

// committed stands for a commit of etcd. The first batch of a compaction begins at once and holds the lock of the
// writes, so a commit after the compaction's entry always follows that batch.
func (e *Etcd) committed() {
	if e.self.Store.Compacting() && e.batches.Load() > 0 {
		e.capFree()
	} else {
		e.shownFree.Store(nil)
	}
}

// forcesCommit reports whether etcd commits on the member that receives a unary request.
func forcesCommit(req any) bool {
	compaction, _ := req.(*pb.CompactionRequest)
	_, hashes := req.(*pb.HashRequest)
	return hashes || compaction.GetPhysical()
}

// Store returns the configuration of the store, changed so that e sees the batches of compactions. e may be nil.
func (e *Etcd) Store(cfg mvcc.Config) mvcc.Config {
	if e == nil {
		return cfg
	}
	report, limit := cfg.OnCompactionPiece, cfg.CompactionBatchLimit
	cfg.OnCompactionPiece = func(p mvcc.CompactionProgress) {
		last, batches := p.Done == p.Total, int64(p.Scanned/limit)
		if batches > e.batches.Load() && (!last || p.Scanned%limit == 0) {
			e.capFree()
		}
		if last {
			batches = 0
		}
		e.batches.Store(batches)
		report(p)
	}
	return cfg
}

// commits finds the log entries that make etcd commit.
type commits struct {
	raftnode.StateMachine
	etcd *Etcd
}

func (c commits) Apply(entry raftnode.Entry) []raftnode.Result {
	store := c.etcd.self.Store
	revision, before := store.AppliedRevision(), c.versions()
	for _, command := range entry.Commands {
		if at := command.Compaction.GetRevision(); at > max(store.AppliedCompactRevision(), 0) && at <= revision {
			c.etcd.capFree() // before the deletion can begin
		}
	}
	results := c.StateMachine.Apply(entry)
	wrote := c.versions() != before
	for i, command := range entry.Commands {
		wrote = wrote || i < len(results) && results[i].Err == nil && alwaysWrites(command)
	}
	if wrote {
		c.etcd.committed()
	}
	return results
}

func (c commits) ApplyConfChange(
	index, term uint64, change *raftpb.ConfChange, install func(accept bool) *raftpb.ConfState,
) raftnode.Result {
	result := c.StateMachine.ApplyConfChange(index, term, change, install)
	if result.Err == nil {
		c.etcd.committed()
	}
	return result
}

// versions summarizes the parts of the state that a successful command may leave unchanged, such as the deletion of a
// missing key, or a disarm without an alarm. etcd then has nothing to commit.
type versions struct {
	keys        int64
	auth        uint64
	authEnabled bool
	alarms      int
}

func (c commits) versions() versions {
	s := c.etcd.self
	enabled, auth := s.Auth.Status()
	return versions{s.Store.AppliedRevision(), auth, enabled, len(s.Alarms.List(pb.AlarmType_NONE))}
}

// alwaysWrites reports whether a command changes leases or members if it succeeds.
func alwaysWrites(command *pb.InternalRaftRequest) bool {
	return command.LeaseGrant != nil || command.LeaseRevoke != nil || command.ClusterMemberAttrSet != nil
}
