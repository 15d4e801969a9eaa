package backup

import (
	"cmp"
	"context"
	"slices"
	"time"
)

type clockKey struct{}

// WithClock returns a context that replaces the machine's clock for the dates and ages of backups. All backups of a
// cluster should be dated by the same clock.
func WithClock(ctx context.Context, now func() time.Time) context.Context {
	return context.WithValue(ctx, clockKey{}, now)
}

// timeNow returns the current time according to the clock of ctx.
func timeNow(ctx context.Context) time.Time {
	if now, ok := ctx.Value(clockKey{}).(func() time.Time); ok {
		return now()
	}
	return time.Now()
}

// currentTime returns the current time for comparison with the dates of backups. If ctx has no clock, it uses the
// machine's clock, which may not be set yet when a restore runs. The result is therefore at least the time of the last
// write to the repository.
func (i *Inventory) currentTime(ctx context.Context) time.Time {
	if ctx.Value(clockKey{}) == nil {
		return later(time.Now(), i.written)
	}
	return timeNow(ctx)
}

// retentionTime returns the current time for deciding which backups are too old to keep. If the clock of ctx is a year
// ahead, all earlier backups seem too old. So the result is at most the time of the last write to the repository, by
// the clock of the file server or the bucket. This time is nearly current, because a backup has just been taken.
func (i *Inventory) retentionTime(ctx context.Context) time.Time {
	now := timeNow(ctx)
	if ctx.Value(clockKey{}) != nil && i.written.Before(now) {
		return i.written
	}
	return now
}

const (
	// Gaps of up to maxRegularGap between two full backups always count as regular, unless Retention.Age is shorter.
	// Such gaps occur if backups are limited to a window each day.
	maxRegularGap = 48 * time.Hour
	// maxJumps is the maximum number of clock jumps that fullBackupAges can correct in a repository.
	maxJumps = 2
)

// fullBackupAges returns the age of each full backup. The families must be in the order of the history.
//
// The dates of backups can be wrong. If the clock of a cluster's only member jumps a year ahead, every earlier backup
// seems to be a year old. But the jump also causes an unusually long gap between two full backups. If backups are
// periodic, a gap of more than twice the regular length (see regularGap) counts as a regular one. An outage causes such
// a gap, too. The earlier backups are then kept longer than necessary.
func fullBackupAges(families []*family, now time.Time, retention Retention) []time.Duration {
	out := make([]time.Duration, len(families))
	dates := fullBackupDates(families)
	if !retention.Periodic {
		for i, date := range dates {
			out[i] = now.Sub(date)
		}
		return out
	}
	regular := regularGap(dates)
	longest := max(2*regular, min(maxRegularGap, retention.Age))
	age, next := time.Duration(0), now
	for i, date := range slices.Backward(dates) {
		gap := next.Sub(date)
		if gap < 0 {
			continue // the clock that dated this backup was ahead
		}
		if gap > longest {
			gap = regular
		}
		age += gap
		out[i], next = age, date
	}
	return out
}

// fullBackupDates returns the date of each full backup. A backup is never older than those before it, even if a clock
// was set back.
func fullBackupDates(families []*family) (dates []time.Time) {
	var latest time.Time
	for _, f := range families {
		dates = append(dates, later(latest, f.full().TakenAt))
		for _, m := range f.members {
			latest = later(latest, m.TakenAt)
		}
	}
	return dates
}

// regularGap returns the longest gap between two successive full backups, after leaving out the maxJumps longest ones.
func regularGap(dates []time.Time) time.Duration {
	var gaps []time.Duration
	for i := 1; i < len(dates); i++ {
		gaps = append(gaps, dates[i].Sub(dates[i-1]))
	}
	if len(gaps) == 0 {
		return 0
	}
	slices.Sort(gaps)
	return gaps[max(0, len(gaps)-1-maxJumps)]
}

// maxSkew is the time by which the date of a backup may be in the future without being corrected.
const maxSkew = time.Minute

// correctDates corrects the dates of backups that are in the future, because they were taken while a clock was ahead.
// Otherwise such a backup would not age until its date has passed. If an earlier release has taken it, it would also
// count as the newest one.
//
// The positions in the log show the true order of the backups. A backup with a future date gets the date of the backup
// that follows it in this order. The last one gets the current time if ownClock is set, which means that now is the time
// of the cluster. Otherwise it keeps its date: a cluster in virtual time is ahead of the machine that reads its backups.
func correctDates(backups []*Manifest, now time.Time, ownClock bool) {
	order := make([]int, len(backups)) // indexes of the backups by position in the log, latest first
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(backups[b].Index, backups[a].Index) })
	next := make(map[string]time.Time)
	for _, i := range order {
		m := backups[i]
		branch := m.Memory().Branch.Name
		latest, ok := next[branch]
		if !ok {
			if latest = now; !ownClock {
				latest = later(m.TakenAt, m.FinishedAt)
			}
		}
		if m.TakenAt.Sub(now) > maxSkew {
			m = m.takenUntil(latest)
			backups[i] = m
		}
		if m.TakenAt.Before(latest) {
			latest = m.TakenAt
		}
		next[branch] = latest
	}
}

// takenUntil returns a copy of m in which no time is after latest.
func (m *Manifest) takenUntil(latest time.Time) *Manifest {
	until := func(at time.Time) time.Time {
		if at.After(latest) {
			return latest.UTC()
		}
		return at
	}
	dated := *m
	dated.TakenAt, dated.FinishedAt = until(m.TakenAt), until(m.FinishedAt)
	dated.Samples = slices.Clone(m.Samples)
	for i := range dated.Samples {
		dated.Samples[i].Time = until(dated.Samples[i].Time)
	}
	return &dated
}
