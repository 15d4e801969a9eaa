package index

// packedLeavesPerHold bounds the leaves that Pack examines while it holds the lock.
const packedLeavesPerHold = 1000

// Pack packs the leaves that no request has used since the last call, so that only the keys in use take up much memory.
// It works in chunks. After each chunk, it releases the lock and calls pause with the number of keys packed. If pause
// returns an error, Pack stops and returns it.
func (x *Index) Pack(pause func(keys int) error) error {
	for span := (Span{unbounded: true}); !span.Done(); {
		if err := pause(x.packUnused(&span)); err != nil {
			return err
		}
	}
	return nil
}

func (x *Index) packUnused(span *Span) (keys int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	looked := 0
	next := Span{done: true}
	x.tree.leaves.AscendGreaterOrEqual(slot{from: span.next}, func(s slot) bool {
		if looked++; looked > packedLeavesPerHold || keys >= packedPerHold {
			next = Span{next: s.from, unbounded: true}
			return false
		}
		if s.leaf.packed.Load() == nil && !s.leaf.used.Swap(false) {
			keys += len(s.leaf.items)
			s.leaf.pack()
		}
		return true
	})
	*span = next
	return keys
}
