package wal

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/walpb"
)

// collector rebuilds raft's state from the records.
type collector struct {
	// upTo is the highest index of a snapshot record from which the log may be recovered.
	upTo uint64
	// first is the index in the name of the first segment that is read. Earlier entries are unknown.
	first uint64
	// whole is set if all segments are read.
	whole bool

	metadata  *walpb.Metadata
	encoded   []byte
	state     *raftpb.HardState
	snapshots []*walpb.Snapshot
	// begun has the snapshot records of all transfers, also of those without a hard state.
	begun    []*walpb.Snapshot
	log      *run      // nil before the first entry or transfer
	transfer *transfer // nil unless a transfer still lacks its hard state
	crc      uint32    // the running checksum after the previous record
	// restored is the index of the snapshot record that Bootstrap writes for a restored member, or 0 if there is none.
	restored uint64
	founding uint64 // index of the last entry that Bootstrap has written
}

// run is a sequence of entries without gaps.
type run struct {
	// base is the index before the first entry.
	base uint64
	ents []*raftpb.Entry
}

func (r *run) last() uint64 { return r.base + uint64(len(r.ents)) }

// transfer is the write with which a follower replaces its log: the snapshot record of the leader's state, any entries
// after it, and a hard state that commits the snapshot. A crash can keep the first records and lose the hard state.
// The member has then acknowledged nothing, and continues with its old log. So a transfer has no effect without its
// hard state, even if the commit index passes it later.
//
// Open cuts off such a transfer. But etcd appends to it, so it may also be in the middle of a log.
type transfer struct {
	snapshot *walpb.Snapshot
	run
	// The place of the snapshot record, and the running checksum before it.
	file      string
	offset    int64
	crcBefore uint32
}

func (c *collector) record(r Record) error {
	defer func() { c.crc = r.CRC }()
	bad := func(err error) error {
		return corrupt(r.File, r.Offset, "record of type %d cannot be decoded: %v", r.Type, err)
	}
	switch r.Type {
	case TypeMetadata:
		m := &walpb.Metadata{}
		if err := m.UnmarshalVT(r.Data); err != nil {
			return bad(err)
		}
		was := c.metadata
		if was != nil && (m.GetNodeID() != was.GetNodeID() || m.GetClusterID() != was.GetClusterID()) {
			return corrupt(r.File, r.Offset,
				"the segment belongs to member %x of cluster %x, those before it to member %x of cluster %x",
				m.GetNodeID(), m.GetClusterID(), was.GetNodeID(), was.GetClusterID())
		}
		c.metadata, c.encoded = m, append([]byte(nil), r.Data...)
	case TypeState:
		c.state = &raftpb.HardState{}
		if err := proto.Unmarshal(r.Data, c.state); err != nil {
			return bad(err)
		}
		c.endTransfer()
		c.prune()
	case TypeSnapshot:
		s := &walpb.Snapshot{}
		if err := s.UnmarshalVT(r.Data); err != nil {
			return bad(err)
		}
		c.snapshot(s, r)
	case TypeEntry:
		e := &raftpb.Entry{}
		if err := proto.Unmarshal(r.Data, e); err != nil {
			return bad(err)
		}
		return c.entry(e, r)
	}
	return nil
}

func (c *collector) snapshot(s *walpb.Snapshot, r Record) {
	index := s.GetIndex()
	if c.isTransfer(s) {
		c.begun = append(c.begun, s)
		c.transfer = &transfer{snapshot: s, run: run{base: index}, file: r.File, offset: r.Offset, crcBefore: c.crc}
		return
	}
	c.snapshots = append(c.snapshots, s)
	if index > 0 && index <= c.founding {
		c.restored = index
	}
	c.prune()
}

// isTransfer reports whether a snapshot record begins a transfer. The other records are about the member's own state,
// so the log has their entry.
func (c *collector) isTransfer(s *walpb.Snapshot) bool {
	switch index := s.GetIndex(); {
	case index <= c.state.GetCommit():
		return false
	case c.log == nil:
		return index >= c.first
	case index <= c.log.base:
		return false
	default:
		return index > c.log.last() || c.log.ents[index-c.log.base-1].GetTerm() != s.GetTerm()
	}
}

// endTransfer is called after each hard state. It completes the open transfer, or drops it.
func (c *collector) endTransfer() {
	if t := c.transfer; t != nil && t.base <= c.state.GetCommit() {
		c.snapshots = append(c.snapshots, t.snapshot)
		c.log = &t.run
	}
	c.transfer = nil
}

func (c *collector) entry(e *raftpb.Entry, r Record) error {
	index := e.GetIndex()
	if t := c.transfer; t != nil && index == t.last()+1 {
		t.ents = append(t.ents, e)
		return nil
	}
	c.transfer = nil
	if index == c.founding+1 && e.GetType() != raftpb.EntryNormal {
		c.founding = index
	}
	switch {
	case c.log == nil:
		// Accept any index for the first entry, because older segments may have been released.
	case index <= c.log.base && c.log.base > c.start().GetIndex() && index == c.start().GetIndex()+1:
		// The entries before this one are left over from a log that Rebase was replacing when the process ended.
	case index <= c.log.base:
		// Skip this entry, because a snapshot covers it. It was committed, so no different one can have replaced it.
		return nil
	case index <= c.log.last()+1:
		c.log.ents = append(c.log.ents[:index-c.log.base-1], e)
		return nil
	case !slices.ContainsFunc(c.snapshots, func(s *walpb.Snapshot) bool { return s.GetIndex() == index-1 }):
		return corrupt(r.File, r.Offset, "entry %d follows entry %d: entries are missing", index, c.log.last())
	}
	c.log = &run{base: index - 1, ents: []*raftpb.Entry{e}}
	return nil
}

// start returns the snapshot record from which the log is recovered: the newest one that is known to be committed and
// whose index is not above c.upTo.
func (c *collector) start() *walpb.Snapshot { return c.newestOf(c.snapshots) }

func (c *collector) newestOf(records []*walpb.Snapshot) *walpb.Snapshot {
	best := &walpb.Snapshot{}
	for _, s := range records {
		if s.GetIndex() >= best.GetIndex() && s.GetIndex() <= min(c.state.GetCommit(), c.upTo) {
			best = s
		}
	}
	return best
}

// prune drops entries that recovery does not need, because a snapshot covers them. Otherwise a long log would fill the
// memory.
func (c *collector) prune() {
	if r, index := c.log, c.start().GetIndex(); r != nil && index > r.base {
		n := min(index-r.base, uint64(len(r.ents)))
		r.ents = append([]*raftpb.Entry(nil), r.ents[n:]...)
		r.base += n
	}
}

// finish returns the recovered state.
func (c *collector) finish(dir string) (*Recovered, error) {
	if c.metadata == nil {
		return nil, corrupt(dir, 0, "the log has no metadata record, so its member is not known")
	}
	rec := &Recovered{Metadata: c.metadata, HardState: c.state, Snapshot: c.start()}
	if rec.HardState == nil {
		rec.HardState = &raftpb.HardState{}
	}
	// Releases up to 0.11.0 start from a transfer without a hard state once its index is committed, and then release
	// the segments before it. No other record is left to start from.
	if r := c.log; c.whole && r != nil && r.base > rec.Snapshot.GetIndex() {
		if s := c.newestOf(c.begun); s.GetIndex() >= r.base {
			rec.Snapshot = s
		}
	}
	index := rec.Snapshot.GetIndex()
	switch r := c.log; {
	case r == nil:
	case r.base > index:
		return nil, corrupt(dir, 0, "the log starts at entry %d, the newest usable snapshot record is at %d",
			r.base+1, index)
	case r.last() > index:
		rec.Entries = r.ents[index-r.base:]
	}
	last := index + uint64(len(rec.Entries))
	if commit := rec.HardState.GetCommit(); commit > last {
		return nil, corrupt(dir, 0, "the log ends at entry %d, but entries up to %d are committed", last, commit)
	}
	return rec, nil
}
