package lifetime

import (
	"sync"
	"time"
)

// syncMemory is the time after which a sync no longer says anything about the disk.
const syncMemory = time.Minute

// LogSyncs remembers the last two syncs of the log. It is safe for concurrent use.
type LogSyncs struct {
	mu struct {
		sync.Mutex
		last, previous time.Duration
		ended          time.Time
	}
}

// Add records a sync.
func (s *LogSyncs) Add(took time.Duration, ended time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.previous, s.mu.last = s.mu.last, took
	s.mu.ended = ended
}

// Recent returns the shorter one of the last two syncs of the log, so that a single delay does not count. It returns 0
// if there was no recent sync.
func (s *LogSyncs) Recent() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.mu.ended) > syncMemory {
		return 0
	}
	return min(s.mu.last, s.mu.previous)
}
