package index

// Hidden is the opposite of Live: it returns the changes up to revision upTo that are not visible at revision main,
// which must not be below upTo. Like Drop, it skips the leaves that have none. After a compaction at upTo, these are
// nearly all leaves that were not written since. pause is called as in Live.
func (x *Index) Hidden(main, upTo int64, pause func(keys int) error) (*Dropped, error) {
	hidden := &Dropped{}
	list := func(it item) bool {
		var visible Found
		exists := it.entry.find(main, &visible)
		add := func(c change) {
			if c.main <= upTo && (!exists || c.revision() != visible.Rev) {
				hidden.Revisions.add(c.revision())
			}
		}
		for _, c := range it.entry.history() {
			add(c)
		}
		add(it.entry.newest)
		return true
	}
	for span := (Span{unbounded: true}); !span.Done(); {
		if err := pause(x.visitUntidy(&span, main, list)); err != nil {
			return nil, err
		}
	}
	return hidden, nil
}

// visitUntidy calls fn for the next keys of span, except in the leaves that a compaction at main would not change. It
// holds the lock once, and returns the amount of its work.
func (x *Index) visitUntidy(span *Span, main int64, fn func(item) bool) (visits int) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for !span.done && visits < visitsPerHold {
		s := x.tree.slotOf(span.next)
		if s.leaf.tidyUntil > main {
			visits += x.tree.skipTidy(s, span, main)
			continue
		}
		next, more := x.tree.after(s)
		s.leaf.read(span.next, fn)
		span.next, span.done = next.from, !more
		visits += leafItems
	}
	return visits
}
