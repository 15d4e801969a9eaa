package budget

import "sync/atomic"

// Take reserves memory for a queue, and reports whether there was room. It never blocks, because every put calls it.
// Responses may reserve the rest of the budget at the same moment, so usage can exceed the budget slightly for a short time.
func (b *Budget) Take(bytes int64) bool { return b.take(bytes, b.mostQueues()) }

// TakeSpare is like Take, but reserves memory only if half of the memory for queues remains free. It is for short uses that
// must not delay the queues.
func (b *Budget) TakeSpare(bytes int64) bool { return b.take(bytes, b.mostQueues()/2) }

func (b *Budget) take(bytes, most int64) bool {
	for {
		used := b.queues.Load()
		if used+bytes > most {
			return false
		}
		if b.queues.CompareAndSwap(used, used+bytes) {
			return true
		}
	}
}

// Keep reserves memory for a watcher, which a client may keep as long as it is connected. It reports whether there was room. It never
// blocks, and does not depend on the queues.
func (b *Budget) Keep(bytes int64) bool {
	if b.kept.Add(bytes) <= b.total.Load()/keepShare {
		return true
	}
	b.kept.Add(-bytes)
	return false
}

// Forget releases memory that Keep has reserved.
func (b *Budget) Forget(bytes int64) { b.give(&b.kept, bytes) }

// Give releases memory that Take or TakeSpare has reserved.
func (b *Budget) Give(bytes int64) { b.give(&b.queues, bytes) }

func (b *Budget) give(from *atomic.Int64, bytes int64) {
	from.Add(-bytes)
	if b.inLine.Load() > 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.admitLocked()
	}
}
