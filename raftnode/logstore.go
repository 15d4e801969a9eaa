package raftnode

import (
	"fmt"
	"sync"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// logStore is the part of the log that is durable in the WAL and still in memory, where raft reads it. The appender adds entries, the loop
// reads and trims them, and the applier publishes the applied index.
type logStore struct {
	initialState *raftpb.HardState
	initialConf  *raftpb.ConfState

	mu sync.Mutex
	// The following fields are guarded by mu.
	//
	// ents contains the entries after the index base, and baseTerm is the term of the entry at base. bytes is the size of the entries in
	// ents, and total is the size of all entries that were ever appended.
	//
	// Invariant: base <= applied <= base + len(ents)
	base, baseTerm uint64
	ents           []*raftpb.Entry
	bytes, total   uint64
	// Metadata of the applied state, which Snapshot returns.
	applied, appliedTerm uint64
	conf                 *raftpb.ConfState
	// newTerm is closed when appliedTerm changes. It is nil if no caller waits for that.
	newTerm chan struct{}
}

var _ raft.Storage = (*logStore)(nil)

// newLogStore returns a store with the recovered log. It fails if the log belongs to another member, or if it does not contain the last
// index that the state machine has applied.
func newLogStore(cfg *Config) (*logStore, error) {
	rec := cfg.Recovered
	if md := rec.Metadata; md.GetNodeID() != cfg.ID || md.GetClusterID() != cfg.ClusterID {
		return nil, fmt.Errorf("raftnode: the log belongs to member %x of cluster %x, not to member %x of cluster %x",
			md.GetNodeID(), md.GetClusterID(), cfg.ID, cfg.ClusterID)
	}
	base := rec.Snapshot.GetIndex()
	last := base + uint64(len(rec.Entries))
	if cfg.Applied < base {
		return nil, fmt.Errorf("raftnode: the log starts after entry %d, but the state machine has applied entries only up to %d",
			base, cfg.Applied)
	}
	if cfg.Applied > last {
		return nil, fmt.Errorf("raftnode: the state machine has applied entry %d, but the log ends at %d: entries are missing",
			cfg.Applied, last)
	}
	conf := raftpb.EnsureConfState(proto.Clone(cfg.ConfState).(*raftpb.ConfState))
	s := &logStore{base: base, baseTerm: rec.Snapshot.GetTerm(), initialConf: conf}
	if err := s.append(rec.Entries); err != nil {
		return nil, err
	}
	if cfg.Barrier <= cfg.Applied {
		s.cut(cfg.Barrier)
	}
	if len(conf.Voters)+len(conf.Learners) == 1 && s.size() > unneededLogBytes {
		// No other member can need the applied entries. Drop them before the member collects the garbage of its start.
		s.trim(cfg.Applied, cfg.CatchUpEntries, unneededLogBytes)
	}
	s.initialState = initialState(cfg)
	term, err := s.Term(cfg.Applied)
	if err != nil {
		return nil, err
	}
	s.publish(cfg.Applied, term, conf)
	return s, nil
}

// initialState returns the hard state with which raft starts.
//
// The commit index must cover the applied entries. It must also cover all membership changes but the last: otherwise
// this member could campaign with a configuration that is two changes old, whose majorities need not overlap with the
// current ones.
func initialState(cfg *Config) *raftpb.HardState {
	log := cfg.Recovered
	return log.Resume(max(log.HardState.GetCommit(), cfg.Applied, lastButOneChange(log.Entries)))
}

// saveRaisedTerm makes the initial state durable if its term is new. The database must never be in a later term than
// the hard state, which has the only record of the term once the entries are released.
func saveRaisedTerm(cfg *Config, initial *raftpb.HardState) error {
	if initial.GetTerm() == cfg.Recovered.HardState.GetTerm() {
		return nil
	}
	if err := cfg.WAL.Append(initial, nil, nil); err != nil {
		return err
	}
	return cfg.WAL.Sync()
}

func (s *logStore) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return s.initialState, s.initialConf, nil
}

func (s *logStore) lastLocked() uint64 { return s.base + uint64(len(s.ents)) }

// Entries implements raft.Storage. The returned slice is never modified.
func (s *logStore) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lo <= s.base {
		return nil, raft.ErrCompacted
	}
	if hi > s.lastLocked()+1 {
		return nil, raft.ErrUnavailable
	}
	return limitSize(s.ents[lo-s.base-1:hi-s.base-1], maxSize), nil
}

// limitSize returns the first entries that fit into maxSize bytes, but at least one. The result has no spare capacity.
func limitSize(ents []*raftpb.Entry, maxSize uint64) []*raftpb.Entry {
	size := uint64(0)
	for i, e := range ents {
		size += entrySize(e)
		if i > 0 && size > maxSize {
			return ents[:i:i]
		}
	}
	return ents[:len(ents):len(ents)]
}

// entrySize returns an upper bound of the encoded size, which takes less time to compute than the exact size.
func entrySize(e *raftpb.Entry) uint64 { return uint64(len(e.Data)) + 32 }

func (s *logStore) Term(i uint64) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.termLocked(i)
}

func (s *logStore) termLocked(i uint64) (uint64, error) {
	switch {
	case i < s.base:
		return 0, raft.ErrCompacted
	case i == s.base:
		return s.baseTerm, nil
	case i > s.lastLocked():
		return 0, raft.ErrUnavailable
	}
	return s.ents[i-s.base-1].GetTerm(), nil
}

func (s *logStore) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.base + 1, nil
}

func (s *logStore) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastLocked(), nil
}

// Snapshot returns only the metadata of the applied state. The state itself is added when it is sent (see stateSender).
func (s *logStore) Snapshot() (*raftpb.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.applied == 0 {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		ConfState: proto.Clone(s.conf).(*raftpb.ConfState),
		Index:     new(s.applied),
		Term:      new(s.appliedTerm),
	}}, nil
}

// append adds durable entries, and replaces existing ones that conflict with them.
func (s *logStore) append(ents []*raftpb.Entry) error {
	if len(ents) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	first := ents[0].GetIndex()
	if first > s.lastLocked()+1 {
		return fmt.Errorf("raftnode: entry %d does not follow entry %d", first, s.lastLocked())
	}
	if first <= s.base {
		skip := s.base + 1 - first
		if skip >= uint64(len(ents)) {
			return nil
		}
		ents, first = ents[skip:], s.base+1
	}
	keep := first - s.base - 1
	for _, e := range s.ents[keep:] {
		s.bytes -= entrySize(e)
	}
	if keep < uint64(len(s.ents)) {
		// Readers may still use the replaced entries, so copy instead of overwriting them.
		s.ents = append(s.ents[:keep:keep], ents...)
	} else {
		s.ents = append(s.ents, ents...)
	}
	for _, e := range ents {
		s.bytes += entrySize(e)
		s.total += entrySize(e)
	}
	return nil
}

// appended returns the number of bytes of all entries that were ever appended.
func (s *logStore) appended() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// size returns the number of bytes of the entries in memory.
func (s *logStore) size() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}

// reset replaces the whole log with a snapshot at index.
func (s *logStore) reset(index, term uint64, conf *raftpb.ConfState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.base, s.baseTerm, s.ents, s.bytes = index, term, nil, 0
	s.conf = conf
	s.setAppliedLocked(index, term)
}

// cut drops the entries up to index, if the log contains that index.
func (s *logStore) cut(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	term, err := s.termLocked(index)
	if err != nil || index <= s.base {
		return
	}
	for _, e := range s.ents[:index-s.base] {
		s.bytes -= entrySize(e)
	}
	s.ents = append([]*raftpb.Entry(nil), s.ents[index-s.base:]...)
	s.base, s.baseTerm = index, term
}

func (s *logStore) setAppliedLocked(index, term uint64) {
	if term != s.appliedTerm && s.newTerm != nil {
		close(s.newTerm)
		s.newTerm = nil
	}
	s.applied, s.appliedTerm = index, term
}

// publish records the applied index and its term. If conf is nil, the configuration is unchanged.
func (s *logStore) publish(applied, term uint64, conf *raftpb.ConfState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setAppliedLocked(applied, term)
	if conf != nil {
		s.conf = conf
	}
}

// trim drops old entries from memory. It keeps all entries after the index limit, and the last keepEntries up to that index, or fewer if
// the entries in memory would exceed keepBytes. Because trim copies the remaining entries, it does nothing until enough entries can be
// dropped.
func (s *logStore) trim(limit, keepEntries, keepBytes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if limit <= s.base || limit > s.lastLocked() {
		return
	}
	to := s.base
	if limit > s.base+keepEntries {
		to = limit - keepEntries
	}
	bytes := s.bytes
	for _, e := range s.ents[:to-s.base] {
		bytes -= entrySize(e)
	}
	for ; to < limit && bytes > keepBytes; to++ {
		bytes -= entrySize(s.ents[to-s.base])
	}
	dropped := to - s.base
	if dropped < max(1, min(100, keepEntries/4)) && s.bytes <= keepBytes+keepBytes/4 {
		return
	}
	if dropped == 0 {
		return
	}
	s.baseTerm = s.ents[dropped-1].GetTerm()
	s.ents = append([]*raftpb.Entry(nil), s.ents[dropped:]...)
	s.base, s.bytes = to, bytes
}
