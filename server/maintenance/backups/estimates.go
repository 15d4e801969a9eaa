package backups

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc/times"
)

const (
	// absentAfter is the longest time between two looks at the revision that still dates the writes in between.
	absentAfter = 3 * time.Second
	// maxEstimates is the number of spans at which the older half is merged in pairs.
	maxEstimates = 16 << 10
)

// estimates date the revisions of a leader that makes no stamps, as in a rolling upgrade. They say when this member has
// applied a revision, by its own clock. So they stay in memory, and serve only as samples of its backups.
type estimates struct {
	mu    sync.Mutex
	spans []times.Span
	// returns has an empty span for each end of an absence. The revisions before it were written by its second.
	returns []times.Span
	// looked and revision describe the last look.
	looked   time.Time
	revision int64
}

// EstimateTimes looks at the revision once per second, while backups are enabled and the leader has made no stamp. It
// returns when ctx ends.
func (w *Worker) EstimateTimes(ctx context.Context) {
	me := w.cfg.Self
	for ctx.Err() == nil {
		newTerm, newPolicy := me.Node.AppliedTermChanged(), me.Schedule.Changed()
		if !w.policy().GetEnabled() || !w.needsEstimates() {
			select {
			case <-ctx.Done():
			case <-newTerm:
			case <-newPolicy:
			}
			continue
		}
		if w.estimates.isAbsent(me.Clock()) && me.Node.LinearizableRead(ctx) == nil {
			w.estimates.resume(me.Clock(), me.Store.Revision())
		}
		now := me.Clock()
		if routine.Sleep(ctx, now.Truncate(time.Second).Add(time.Second).Sub(now)) == nil && me.Node.Lead() != 0 {
			w.estimates.look(&me.Machine.Times, me.Clock())
		}
	}
}

// needsEstimates reports whether the leader has made no stamp, or the age of the current revision is entirely unknown.
func (w *Worker) needsEstimates() bool {
	me, e := w.cfg.Self, &w.estimates
	e.mu.Lock()
	defer e.mu.Unlock()
	current := me.Store.Revision()
	isKnown := current <= max(e.revision, 1) || len(me.Machine.Times.Table(current-1).Spans) > 0
	return !isKnown || !me.Machine.Times.HasStamp(me.Node.AppliedTerm())
}

func (e *estimates) isAbsent(now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.isAbsentLocked(now)
}

// resume ends an absence. The member must have caught up.
func (e *estimates) resume(now time.Time, revision int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if revision != e.revision {
		e.returns = e.returns[max(0, len(e.returns)-maxEstimates):]
		e.returns = append(e.returns, times.Span{First: revision + 1, Last: revision, From: now.Unix(), To: now.Unix()})
	}
	e.looked, e.revision = now, revision
}

// look dates the revisions since the last look.
func (e *estimates) look(known *times.Record, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isAbsentLocked(now) {
		return
	}
	table := known.Table(e.revision)
	// A look is late by a moment, and sees the writes of the second that has just ended.
	e.spans = append(e.spans, e.newSpansLocked(table, now, now.Round(time.Second).Unix()-1)...)
	e.looked, e.revision = now, table.Current
	if len(e.spans) >= maxEstimates {
		e.spans = append(times.Halve(e.spans[:maxEstimates/2]), e.spans[maxEstimates/2:]...)
	}
}

func (e *estimates) isAbsentLocked(now time.Time) bool { return now.Sub(e.looked).Abs() > absentAfter }

// newSpansLocked returns a span in the given second for the revisions since the last look, up to the first that has a
// time. It returns none after an absence.
func (e *estimates) newSpansLocked(table times.Table, now time.Time, second int64) []times.Span {
	last := table.Current
	if i := slices.IndexFunc(table.Spans, func(s times.Span) bool { return s.Last > e.revision }); i >= 0 {
		last = table.Spans[i].First - 1
	}
	if last <= e.revision || e.isAbsentLocked(now) {
		return nil
	}
	return []times.Span{{First: e.revision + 1, Last: last, From: second, To: second}}
}

// fill adds the estimates to a table. own and wanted are the present, by this member's clock and by that of the table.
func (e *estimates) fill(table *times.Table, own, wanted time.Time) {
	e.mu.Lock()
	spans := slices.Concat(e.returns, e.spans, e.newSpansLocked(*table, own, own.Unix()))
	e.mu.Unlock()
	spans = slices.DeleteFunc(spans, func(s times.Span) bool {
		known, _ := table.Of(s.Last) // a state transfer may have brought its time
		return known != 0 || s.Last <= 1
	})
	ahead := int64(own.Sub(wanted).Round(time.Second) / time.Second)
	for _, s := range spans {
		s.From -= ahead
		s.To -= ahead
		table.Spans = append(table.Spans, s)
	}
	slices.SortFunc(table.Spans, func(a, b times.Span) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Last, b.Last))
	})
}
