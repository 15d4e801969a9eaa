package autocompact

import (
	"slices"
	"sync"
	"time"
)

const (
	// samplesPerWindow is the minimum number of samples in a retention window.
	samplesPerWindow = 10
	// maxSampleInterval is the longest time between two samples. Windows longer than 1 h therefore have more samples.
	maxSampleInterval = 6 * time.Minute
)

// SampleInterval returns the time between two samples for a retention window.
func SampleInterval(window time.Duration) time.Duration {
	return max(min(window/samplesPerWindow, maxSampleInterval), time.Millisecond)
}

// Sample records that Revision was the current one at Time.
type Sample struct {
	Time     time.Time
	Revision int64
}

// sighting is a sample as this process has seen it.
type sighting struct {
	Sample
	term uint64    // 0 if the sample was loaded from the database
	seen time.Time // by the monotonic clock
}

// Record tells how old the samples are, without comparing the clocks of two leaders. The zero value is empty. It is
// safe for concurrent use.
//
// A leader stamps each sample with its own clock, so two stamps can be subtracted only if they are from the same term.
// Each member therefore also notes, by its monotonic clock, when it has applied a sample. The sample is at least that
// old. For example, the clock of the second leader is 11 minutes ahead:
//
//	term   stamp   applied      age
//	2      12:00   7 min ago    13 min   6 minutes before the next stamp of its term; the member was catching up
//	2      12:06   7 min ago     7 min   the last one of its term; the next stamp would make it 18
//	3      12:23   1 min ago     1 min
//
// None of this is replicated, and no decision of apply depends on it. The database does not store the term of a
// sample. So after a restart, only the stamps tell the ages, even if they are from different clocks. [Expired] counts a
// long gap between two stamps as a short one, so that a wrong clock cannot expire much history.
type Record struct {
	mu struct {
		sync.RWMutex
		sightings []sighting // in the order of the log, whatever their stamps are
	}
}

// Load replaces the samples with those of a database.
func (r *Record) Load(samples []Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.sightings = nil
	for _, s := range samples {
		r.mu.sightings = append(r.mu.sightings, sighting{Sample: s, seen: time.Now()})
	}
}

// Add adds a sample from the leader of a term. It forgets the samples before the one with the stamp dropBefore.
func (r *Record) Add(s Sample, term uint64, dropBefore time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	first := slices.IndexFunc(r.mu.sightings, func(s sighting) bool { return s.Time.Equal(dropBefore) })
	r.mu.sightings = append(r.mu.sightings[max(first, 0):], sighting{s, term, time.Now()})
}

// Dated returns the samples, oldest first. The time of each is now minus its age.
func (r *Record) Dated(now time.Time) []Sample {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.datedLocked(now)
}

func (r *Record) datedLocked(now time.Time) []Sample {
	dated := make([]Sample, len(r.mu.sightings))
	age, next := time.Duration(0), sighting{Sample: Sample{Time: now}}
	for i, s := range slices.Backward(r.mu.sightings) {
		if gap := next.Time.Sub(s.Time); gap >= 0 && (s.term == 0 || s.term == next.term) {
			age += gap
		} else {
			age = max(age, time.Since(s.seen))
		}
		dated[i], next = Sample{Time: now.Add(-age), Revision: s.Revision}, s
	}
	return dated
}

// Stamp converts a time of Dated back: it returns the stamp of the newest sample up to that time. It skips stamps after
// now, and returns the zero time if there is no other.
func (r *Record) Stamp(now, dated time.Time) time.Time {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for i, s := range slices.Backward(r.datedLocked(now)) {
		if stamp := r.mu.sightings[i].Time; !s.Time.After(dated) && stamp.Before(now) {
			return stamp
		}
	}
	return time.Time{}
}

// Last returns the time that Dated gives to the newest sample, or the zero time if there is none. It also returns the
// zero time if the clock was set back before this start. Otherwise, short runs would never take another sample.
func (r *Record) Last(now time.Time) time.Time {
	r.mu.RLock()
	defer r.mu.RUnlock()
	last := len(r.mu.sightings) - 1
	if last < 0 || r.mu.sightings[last].term == 0 && r.mu.sightings[last].Time.After(now) {
		return time.Time{}
	}
	return r.datedLocked(now)[last].Time
}

// Expired returns the newest sample that is at least as old as the window. ok is false if there is none. samples must
// be in ascending order.
//
// The leader takes one sample per interval. If two samples are more than two intervals apart, the cluster was down, or
// the clock has jumped, for example because another member became the leader. Such a gap counts as one interval.
// Otherwise, a leader whose clock is a year ahead would expire all samples at once. If the gap did not count at all, a
// cluster that runs only for minutes a day would never expire its history.
func Expired(samples []Sample, now time.Time, window, interval time.Duration) (_ Sample, ok bool) {
	age, next := time.Duration(0), now
	for _, s := range slices.Backward(samples) {
		gap := next.Sub(s.Time)
		if gap < 0 {
			// This sample is later than now, because it comes from a clock that was ahead.
			continue
		}
		if gap > 2*interval {
			gap = interval
		}
		if age += gap; age >= window {
			return s, true
		}
		next = s.Time
	}
	return Sample{}, false
}
