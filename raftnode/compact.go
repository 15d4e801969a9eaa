package raftnode

import (
	"math"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

const (
	// keepLogBytes limits the entries that are kept in memory for slow followers after they were applied. A limit on their number is not
	// enough, because an entry may contain thousands of coalesced commands.
	keepLogBytes = 32 << 20
	// unneededLogBytes is the limit for entries that all members have. Only a new member could use them, and it can be sent the state.
	unneededLogBytes = 1 << 20
	// holdBytes limits the entries that are kept in memory for a rebuild of this member's state.
	holdBytes = 256 << 20
	// snapshotBytes is the size of the log after which another snapshot record is written, even if it has only few entries. This is the
	// size of a WAL segment, so a restart reads about one segment.
	snapshotBytes = 64 << 20
	// recordRetry is the time between a failure to write a snapshot record and the next attempt. The most likely cause is a full disk.
	recordRetry = 10 * time.Second
	// crowdedRetry replaces recordRetry while further entries may have to wait for the record.
	crowdedRetry = time.Second
)

// trimmer decides how much of the log is kept, in memory and on disk. It is a part of the loop.
type trimmer struct {
	cfg      *Config
	raft     *raftState
	feeds    *feeds
	store    *logStore
	applied  *atomic.Uint64 // indexes.applied
	appends  *mailbox[appendJob]
	recorder *recorder

	// recorded is the index of the newest snapshot record in the WAL.
	recorded uint64
	// lacksFile means that this record has no .snap file, without which etcd 3.5 and 3.6 do not start.
	lacksFile bool
	// recordedBytes is the size of all entries that had ever been appended when the last snapshot record was begun.
	recordedBytes uint64
	// recording means that a snapshot record is being written. There is at most one at a time.
	recording bool
	// failed is the time at which a snapshot record last could not be written. It is zero after a success.
	failed     time.Time
	unrecorded unrecorded

	// needed is the index after which other members still need the log, as last computed by the leader. It is 0 (the whole log) before the
	// first heartbeat, and math.MaxUint64 if no other member needs the log.
	needed uint64
	// keep describes the part of the log that other members need, as last sent to the appender.
	keep logKeep
	// keepTicks is the number of ticks since keepForOthers last checked whether keep has to change.
	keepTicks int
	keepLimit *atomic.Int64 // keep.bytes, for Node.KeptLog

	hold *hold // keeps the log for a rebuild; nil if there is no rebuild
	// barrier is an index, or 0. A member that has not applied the log up to this index cannot catch up from the log, and is sent the state
	// instead. An entry becomes the barrier if its Result has Barrier set. If the log has to be plain (see plain.go), an entry that etcd
	// does not understand also becomes the barrier.
	barrier uint64
	// lastOwn is the index of the newest entry that etcd does not understand, or 0 if there is none.
	lastOwn uint64
	// lastChange is the index of the newest entry that an older etcd must not replay, or 0 if there is none. It stops
	// at a cluster version above its own. And it judges a membership change again, by its own limit on learners and by
	// the members in the .snap file, which may already include the change.
	lastChange uint64
	stopsEtcd  *atomic.Uint64 // the higher of the two, for Node.StopsEtcd
}

// noteEntries counts new entries, and records the indexes of those at which etcd might stop.
func (c *trimmer) noteEntries(ents []*raftpb.Entry) {
	c.unrecorded.add(ents)
	for _, e := range ents {
		switch field := commandIn(e); {
		case field >= firstOwnField:
			c.lastOwn = max(c.lastOwn, e.GetIndex())
		case field == versionField || field == downgradeField,
			ChangesMembership(e) && e.GetTerm() > 1: // term 1 has the founders
			c.lastChange = max(c.lastChange, e.GetIndex())
		}
	}
	c.stopsEtcd.Store(max(c.lastOwn, c.lastChange))
}

// noteBareRecord notes that the newest snapshot record has no .snap file, as after a state transfer. The file is
// written when the log has to be plain.
func (c *trimmer) noteBareRecord(index uint64) {
	c.recorded, c.lacksFile, c.lastChange = index, true, max(c.lastChange, index)
	c.unrecorded.release(index)
	c.stopsEtcd.Store(max(c.lastOwn, c.lastChange))
}

// makePlain removes the entries that etcd does not understand, and everything before them, if the log has to be plain. If these entries
// stayed in memory, raft could send them to a member of etcd. If they stayed on the disk, etcd would read them if it took over this
// directory. A member that lacks the removed entries is sent the state instead.
//
// Entries that change the cluster version or the members are removed only from the disk; see lastChange.
func (c *trimmer) makePlain() {
	last := max(c.lastOwn, c.lastChange)
	if last == 0 || !c.cfg.plainLog() {
		return
	}
	c.barrier = max(c.barrier, c.lastOwn)
	if c.recorded >= last && !c.lacksFile {
		c.cfg.Logger.Info("the log contains only entries that etcd understands: etcd can be started on this directory",
			zap.Uint64("after-index", last))
		c.lastOwn, c.lastChange = 0, 0
		c.cfg.report(Event{Kind: Plain, Index: c.recorded})
		c.stopsEtcd.Store(0)
	}
}

// tick trims the log in memory. At longer intervals it also records in the WAL how far the state machine is durable, and releases
// the log before that point.
func (c *trimmer) tick() {
	c.makePlain()
	durable := c.limitByHold(min(c.cfg.StateMachine.Durable(), c.applied.Load()))
	limit := min(durable, c.raft.applied)
	c.store.trim(limit, c.keptEntries(limit), min(keepLogBytes, c.cfg.LogMemoryBytes/4))
	if c.store.size() > unneededLogBytes {
		c.store.trim(min(limit, c.onAllMembers()), c.cfg.CatchUpEntries, unneededLogBytes)
	}
	c.record(durable)
	c.keepForOthers()
}

// keptEntries returns how many entries up to limit should stay in memory. A member that receives the state needs all
// later entries. If the files of the log do not keep them either, one slow transfer would otherwise follow the other.
func (c *trimmer) keptEntries(limit uint64) uint64 {
	kept := c.cfg.CatchUpEntries
	if c.raft.role == raft.StateLeader && c.cfg.StateBytes == nil {
		c.raft.raw.WithProgress(func(_ uint64, _ raft.ProgressType, pr tracker.Progress) {
			if pr.State == tracker.StateSnapshot && pr.PendingSnapshot < limit {
				kept = max(kept, limit-pr.PendingSnapshot)
			}
		})
	}
	return kept
}

// onAllMembers returns an index up to which all other members are known to have the log.
func (c *trimmer) onAllMembers() uint64 {
	switch {
	case c.raft.role == raft.StateLeader:
		return c.neededByOthers()
	case c.needed == math.MaxUint64: // the leader runs etcd, whose heartbeats do not have this index
		return 0
	}
	return c.needed
}

// limitByHold returns the index up to which the log may be dropped. This is the given limit, or a lower index if a rebuild needs more of
// the log. If the log has become too large to be kept, limitByHold gives up the rebuild.
func (c *trimmer) limitByHold(limit uint64) uint64 {
	h := c.hold
	if h == nil || h.lost {
		return limit
	}
	if !h.inUse && c.store.size() > min(holdBytes, c.cfg.LogMemoryBytes) {
		h.lost = true
		return limit
	}
	return min(limit, h.index)
}

// recordInterval returns the size of the log after which another snapshot record is written. It is lower on a small disk, where segments
// are smaller, so that the space of old segments is released soon.
func (c *trimmer) recordInterval() uint64 {
	return min(snapshotBytes, c.bound()/reserve.UnrecordedSegments)
}

// record begins to write a snapshot record if one is due. durable is the index for that record.
func (c *trimmer) record(durable uint64) {
	appended := c.store.appended()
	due := durable >= c.recorded+c.cfg.SnapshotEntries ||
		(durable > c.recorded && (appended-c.recordedBytes >= c.recordInterval() || c.crowdsDisk())) ||
		(durable >= c.barrier && c.barrier > c.recorded) ||
		(durable >= c.lastChange && (c.lastChange > c.recorded || c.lacksFile) && c.cfg.plainLog())
	retry := recordRetry
	if c.crowdsDisk() {
		retry = crowdedRetry
	}
	if c.recording || !due || time.Since(c.failed) < retry {
		return
	}
	term, err := c.store.Term(durable)
	if err != nil {
		return // a snapshot from the leader has just replaced the log
	}
	c.raft.conf = c.raft.conf.since(durable)
	c.recording = true
	c.recordedBytes = appended
	c.recorder.record(durable, term, c.raft.conf[0].conf, durable == c.recorded)
}

// cut drops the log up to the barrier from memory, so that raft does not send it to other members.
func (c *trimmer) cut() {
	if b := c.barrier; b > 0 && c.raft.applied >= b {
		c.store.cut(b)
	}
}

// keepForOthers tells the appender which part of the log on disk other members need. It does this at most once per election timeout.
func (c *trimmer) keepForOthers() {
	if c.keepTicks++; c.keepTicks < c.cfg.ElectionTicks {
		return
	}
	c.keepTicks = 0
	if c.raft.role == raft.StateLeader {
		c.needed = c.neededByOthers()
		c.cfg.report(Event{Kind: Needed, Index: c.needed})
	}
	keep := logKeep{from: c.needed}
	if c.cfg.StateBytes != nil {
		// Keep the log as long as the part that other members need is smaller than the state. The limit applies to whole segments, and the
		// oldest segment also contains entries that no member needs. So make the limit a quarter higher.
		state := c.cfg.StateBytes()
		keep.bytes = state + state/4
	}
	if c.cfg.KeepLogBytes > 0 {
		keep.bytes = min(keep.bytes, c.cfg.KeepLogBytes)
	}
	// While segments are kept only for other members, the appender must check regularly whether the disk still has room for them.
	if keep != c.keep || c.cfg.WAL.Spared() > 0 {
		c.keep = keep
		c.keepLimit.Store(keep.bytes)
		c.appends.put(appendJob{keep: &keep})
	}
}

// neededByOthers returns the highest index that all other members have acknowledged. Some of them may lack the entries after it.
func (c *trimmer) neededByOthers() uint64 {
	needed := uint64(math.MaxUint64)
	c.raft.raw.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		switch {
		case id == c.cfg.ID:
		case pr.State == tracker.StateSnapshot && c.feeds.to[id] == nil:
			// The member is receiving the state, which covers the log at least up to this index.
			needed = min(needed, pr.PendingSnapshot)
		default:
			// For a new leader, Match is 0 until the member responds. Until then the whole log is kept.
			needed = min(needed, pr.Match)
		}
	})
	return needed
}

// KeptLog returns the size of the log on disk that is kept only for other members, and the limit of that size.
func (n *Node) KeptLog() (bytes, limit int64) { return n.cfg.WAL.Spared(), n.keepLimit.Load() }

// StopsEtcd returns the index of the newest entry at which etcd, or an older version of it, might stop if it took over this member's log.
// It returns 0 if there was no such entry, or if makePlain has removed them all.
func (n *Node) StopsEtcd() uint64 { return n.stopsEtcd.Load() }

// recorder writes snapshot records. Any goroutine may use it.
type recorder struct {
	save    func(index, term uint64, conf *raftpb.ConfState) error // Config.SaveSnap; may be nil
	appends *mailbox[appendJob]
	senders *senders
	loop    *loopQueues
	log     *zap.Logger
}

// record writes etcd's .snap file and then the snapshot record, on a separate goroutine. onlyFile means that the
// WAL already has the record.
func (r *recorder) record(index, term uint64, conf *raftpb.ConfState, onlyFile bool) {
	r.senders.Go(func() {
		var err error
		if r.save != nil {
			err = r.save(index, term, conf)
		}
		if err != nil {
			r.log.Warn("cannot write the snapshot file; the log is kept until it can be written", zap.Error(err))
		} else if !onlyFile {
			synced := make(chan struct{})
			r.appends.put(appendJob{synced: synced, record: &walpb.Snapshot{
				Index: new(index), Term: new(term), ConfState: wal.FromConfState(conf),
			}})
			err = routine.Await(r.senders.ctx, synced)
		}
		r.loop.calls.put(func(l *loop) {
			l.trimmer.recording = false
			l.trimmer.failed = time.Time{}
			if err != nil {
				l.trimmer.failed = time.Now()
			} else if index >= l.trimmer.recorded {
				l.trimmer.recorded, l.trimmer.lacksFile = index, false
				l.trimmer.unrecorded.release(index)
			}
		})
	})
}
