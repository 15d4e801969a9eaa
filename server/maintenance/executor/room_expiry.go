package executor

import (
	"cmp"
	"sort"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/quota/advice"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// untilExpired returns the time until a retention allows a compaction at a revision for which enough returns true.
// enough must also do so for all later revisions. If no sample has such a revision, the next one is assumed to.
func (r *roomMaker) untilExpired(retention time.Duration, enough func(rev int64) bool) time.Duration {
	samples, now := r.compactions.ages.Dated(r.view.Now()), r.view.Now()
	interval := autocompact.SampleInterval(r.settings.Retention().Period)
	seconds := sort.Search(int((retention+interval)/time.Second), func(seconds int) bool {
		s, ok := autocompact.Expired(samples, now, retention-time.Duration(seconds)*time.Second, interval)
		return ok && enough(s.Revision)
	})
	return time.Duration(seconds) * time.Second
}

// fitsIn returns the time until so much history has expired that this member can recover from an alarm. It returns 0 if
// waiting does not help.
func (m *Executor) fitsIn() time.Duration {
	r := m.room
	retention := r.settings.Retention().Period
	if retention <= 0 {
		return 0
	}
	if r.enabled() && fullDisk(r.space) == nil {
		retention = cmp.Or(r.settings.MinRetention(), retention)
	}
	enough := r.enoughToRecover()
	if !enough(r.state.Store.Revision()) {
		return 0
	}
	return max(time.Second, r.untilExpired(retention, enough))
}

// enoughRetentions returns the usual retentions with which this member could recover from an alarm at once. The age of
// the history depends on the retention, because that decides which gaps between samples count.
func (m *Executor) enoughRetentions() (retentions []int64) {
	r := m.room
	enough := r.enoughToRecover()
	for _, retention := range advice.UsualRetentions() {
		if rev, _, ok := r.compactions.Expired(r.view.Now(), retention); ok && enough(rev) {
			retentions = append(retentions, int64(retention))
		}
	}
	return retentions
}

// enoughToRecover returns a function that reports whether a recovery succeeds after a compaction at a revision.
func (r *roomMaker) enoughToRecover() func(rev int64) bool {
	a := r.state.Store.Parts()
	own := r.figures(a)
	return func(rev int64) bool {
		own.Packed[room.Compact] = a.Packed(rev)
		return room.Decide(room.Cluster{Members: []room.Member{own}, Recovering: true})[0].Step <= room.Compact
	}
}
