package raftnode

import "time"

// lag measures how long a leader has been applying entries much later than another voter.
//
// The leader notes the applied index of the other voter, and measures the time that it needs to reach this index. If it needs limit or
// longer, it is slow. A slow leader often seems fast for a moment: new writes wait until it has applied the earlier ones, so it catches up
// at the end of each sync. Therefore it only counts as fast again after it has kept up for limit.
type lag struct {
	limit time.Duration
	// target is the applied index of the other voter at the time targetSetAt.
	target      uint64
	targetSetAt time.Time
	// lastSlow is the last time at which the leader reached target too late, and lastFast the last time at which it counted as fast.
	lastSlow, lastFast time.Time
}

func newLag(limit time.Duration, now time.Time) lag {
	return lag{limit: limit, targetSetAt: now, lastFast: now}
}

// slowFor must be called on every tick, with the applied indexes of the leader and of the other voter. It returns the time since the leader
// last counted as fast.
func (l *lag) slowFor(own, other uint64, now time.Time) time.Duration {
	if own >= l.target {
		if now.Sub(l.targetSetAt) >= l.limit {
			l.lastSlow = now
		} else if now.Sub(l.lastSlow) >= l.limit {
			l.lastFast = now
		}
		l.target, l.targetSetAt = other, now
	}
	return now.Sub(l.lastFast)
}
