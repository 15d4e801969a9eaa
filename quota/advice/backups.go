package advice

import (
	"time"

	"github.com/upkeep-kv/upkeep/internal/weekly"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// retentionForBackups returns the shortest retention to advise under a policy, or 0 without incremental backups. Each
// of them needs the history since the previous one, even if it is late by an interval, or waits for its window.
func retentionForBackups(p *schedulepb.Policy) time.Duration {
	b := p.GetBackup()
	if !b.GetEnabled() || b.Destination == "" || b.IncrementalInterval <= 0 {
		return 0
	}
	return 2*time.Duration(b.IncrementalInterval) + longestClosure(b.Window)
}

// longestClosure returns an upper bound for the time for which a window stays closed.
func longestClosure(text string) (longest time.Duration) {
	const week, step = 7 * 24 * time.Hour, 10 * time.Minute
	w, err := weekly.Parse(text)
	if err != nil {
		return 0 // backups ignore such a window
	}
	begin := time.Now().Truncate(step)
	for at := begin; at.Sub(begin) < week; at = at.Add(step) {
		if wait := w.Next(at).Sub(at); wait > 0 {
			longest, at = max(longest, wait+step), at.Add(wait) // it may have closed right after the previous step
		}
	}
	return longest
}
