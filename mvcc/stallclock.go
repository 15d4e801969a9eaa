package mvcc

import (
	"sync"
	"time"
)

// stallClock tells a slow compaction from one that hangs. The revision that a compaction has reached cannot do this,
// because one revision may have the tombstones of millions of keys, and a chunk may need hundreds of commits.
type stallClock struct {
	mu      sync.Mutex
	since   time.Time // of the last progress
	waiting bool
}

// advance records progress.
func (c *stallClock) advance() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.since = time.Now()
}

// excuse stops the clock during wait, which waits for a reader, a hash, a copy, or the end of a pause.
func (c *stallClock) excuse(wait func() error) error {
	c.setWaiting(true)
	defer c.setWaiting(false)
	return wait()
}

func (c *stallClock) setWaiting(waiting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.since, c.waiting = time.Now(), waiting
}

// CompactionStalledFor returns for how long the running compaction has made no progress, which usually means that it
// waits for the disk. The result is 0 if no compaction runs, or if it waits for a reader, a hash, a copy of the file,
// or the end of Config.CompactionSleep.
func (s *Store) CompactionStalledFor() time.Duration {
	if !s.Compacting() {
		return 0
	}
	c := &s.compactor.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting {
		return 0
	}
	return time.Since(c.since)
}
