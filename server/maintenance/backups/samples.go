package backups

import (
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// samples returns the samples of the revisions above rev: from their times, from the estimates, and from the retention.
// now is the time of the backup, by the clock of the member that has started the task, usually the leader.
func (w *Worker) samples(rev int64, now time.Time) []backup.Sample {
	me := w.cfg.Self
	table := me.Machine.Times.Table(0)
	w.estimates.fill(&table, me.Clock(), now)
	out := slices.DeleteFunc(samplesOf(table, now), func(s backup.Sample) bool { return s.Revision <= rev })
	for _, s := range me.Timeline.After(rev) {
		out = append(out, backup.Sample{Time: s.Time, Revision: s.Revision})
	}
	return out
}

// samplesOf converts times into the samples of a backup that is taken at the time now: one for each end of a span.
// Revisions without a time are marked as unseen, so that a restore does not guess among them.
func samplesOf(table times.Table, now time.Time) (samples []backup.Sample) {
	known := backup.Sample{Time: time.Unix(0, 0), Revision: 1}
	add := func(s backup.Sample) {
		samples = append(samples, s)
		known = s
	}
	for _, s := range ascending(table.Spans, now.Add(times.Tolerance).Unix()) {
		if s.First-1 > known.Revision {
			add(backup.Sample{Time: time.Unix(s.From+1, 0), Revision: s.First - 1, UnseenSince: known.Time})
		}
		if s.From < s.To {
			add(backup.Sample{Time: time.Unix(s.From+1, 0), Revision: s.First})
		}
		add(backup.Sample{Time: time.Unix(s.To+1, 0), Revision: s.Last})
	}
	if table.Current > known.Revision {
		add(backup.Sample{Time: now, Revision: table.Current, UnseenSince: known.Time})
	}
	return samples
}

// ascending returns the spans that are neither later than a following span, nor than the second latest. The others
// come from a clock that was set back afterwards.
func ascending(spans []times.Span, latest int64) (kept []times.Span) {
	for _, s := range slices.Backward(spans) {
		if s.To <= latest {
			kept = append(kept, s)
			latest = s.From
		}
	}
	slices.Reverse(kept)
	return kept
}
