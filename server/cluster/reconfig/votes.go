package reconfig

import (
	"slices"
	"sync"
	"time"
)

// Votes observes the set of voters. A recent addition may be the first half of a replacement by an operator, who is about to remove another
// voter. The zero value is ready for use.
type Votes struct {
	mu struct {
		sync.Mutex
		voters []uint64
		added  time.Time // when a voter was last added, as seen by this process
	}
}

// See must be called with the current voters, at the start and after each change.
func (v *Votes) See(voters []uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, id := range voters {
		if !slices.Contains(v.mu.voters, id) {
			v.mu.added = time.Now()
		}
	}
	v.mu.voters = slices.Clone(voters)
}

// Known returns how long this process has known all current voters.
func (v *Votes) Known() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Since(v.mu.added)
}
