package revision

import "time"

// A recovery takes a cluster back to an earlier state. Its clients may have seen later revisions, which no surviving
// file records. So the cluster continues at a revision that follows from the clock, and that rises by 100,000 a second,
// faster than a cluster writes:
//
//	10:00  a snapshot is saved at revision 700
//	10:05  it is restored, and the cluster continues at revision 3,224,430,000,000
//	10:06  it is restored again, and the cluster continues 6,000,000 revisions later
//
// A fixed bump would give both restores the same revisions. But the clock helps only as long as no cluster is ahead of
// it, so it replaces DefaultBump even if it adds less.

const (
	// DefaultBump is more than the revisions that a cluster uses between a snapshot and its restore. It applies where
	// the clock cannot.
	DefaultBump = 1_000_000_000

	perMillisecond = 100
	// shortBump is the number of revisions that the clock passes in ten seconds.
	shortBump = 10_000 * perMillisecond
	// A store reaches leastOfClock only through the clock, which has passed it in August 2026.
	leastOfClock = 2_000_000_000_000
)

// OfClock returns the revision that follows from a time, or 0 if the clock is clearly wrong. Until 2057, it has at most
// 14 digits, which all JSON libraries keep.
func OfClock(t time.Time) int64 {
	elapsed := t.Sub(time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC))
	return perMillisecond * max(0, elapsed.Milliseconds())
}

// After returns the revision at which a store continues after a recovery. used is the highest revision that it is known
// to have reached. bump is DefaultBump, or the number that an operator has chosen; 0 keeps the revision.
func After(used int64, bump uint64, now time.Time) int64 {
	byClock := OfClock(now)
	switch {
	case bump == 0:
		return used
	case bump == DefaultBump && byClock > used:
		return byClock
	}
	room := max(0, LastRestored-used)
	return max(byClock, used+int64(min(bump, uint64(room))))
}

// Provisional returns the revision for members that are restored one by one. They must agree, so it cannot depend on
// their clocks. At their first start, they raise it to the result of [After].
//
// If used comes from an earlier recovery, DefaultBump would put the cluster up to three hours ahead of the clock.
func Provisional(used int64) int64 {
	if used >= leastOfClock {
		return used + shortBump
	}
	return used + DefaultBump
}

// UntilClockPasses returns how long it takes the clock to pass a result of [Provisional]. It returns 0 if the clock has
// passed it, or is so far behind that it must be wrong.
func UntilClockPasses(rev int64, now time.Time) time.Duration {
	lead := rev - OfClock(now)
	if lead < 0 || lead > 2*shortBump {
		return 0
	}
	return time.Duration(lead/perMillisecond+1) * time.Millisecond
}

// IsOfOtherHistory reports whether a client must have got rev from the other side of a split brain, and not from the
// store whose revision is current. That is so if rev is far ahead, and if a recovery has raised one of the two.
func IsOfOtherHistory(rev, current int64, now time.Time) bool {
	// Two recoveries of one cluster are more than 100 ms apart. A client that awaits the future on purpose is closer.
	const farAhead = 100 * perMillisecond
	if rev-current < farAhead || rev > LastRestored {
		return false
	}
	const skew = 24 * time.Hour
	isOfClock := leastOfClock <= rev && rev <= OfClock(now.Add(skew))
	return isOfClock || current >= DefaultBump
}
