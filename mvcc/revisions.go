package mvcc

// A content that replaces the store's may be older, and catch up only through the writes in ReplaceAnd. Revision and
// CompactRevision do not wait for that, so they must not follow these writes.

// revisions describes a content that readers do not see yet.
type revisions struct {
	current, floor int64
	base           int64 // the compacted revision when the content was loaded
}

// AppliedRevision is like Revision, but inside ReplaceAnd it describes the new content. Only the apply goroutine may
// call it.
func (s *Store) AppliedRevision() int64 {
	if s.hidden != nil {
		return s.hidden.current
	}
	return s.Revision()
}

// AppliedCompactRevision is like CompactRevision, but inside ReplaceAnd it describes the new content. Only the apply
// goroutine may call it.
func (s *Store) AppliedCompactRevision() int64 {
	if s.hidden != nil {
		return s.hidden.floor
	}
	return s.CompactRevision()
}

func (s *Store) setRevision(rev int64) {
	if s.hidden != nil {
		s.hidden.current = rev
	} else {
		s.revision.Store(rev)
	}
}

func (s *Store) setFloor(rev int64) {
	if s.hidden != nil {
		s.hidden.floor = rev
	} else {
		s.pins.setFloor(rev)
	}
}

// publish shows the hidden revisions to readers.
func (s *Store) publish() {
	s.revision.Store(s.hidden.current)
	s.pins.rebase(s.hidden.base, s.hidden.floor)
	s.hidden = nil
}
