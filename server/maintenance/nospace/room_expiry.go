package nospace

import (
	"cmp"
	"sort"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/quota/advice"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// UntilExpired returns the time until a retention allows a compaction at a revision for which enough returns true.
// enough must also do so for all later revisions. If no sample has such a revision, the next one is assumed to.
func (r *RoomMaker) UntilExpired(retention time.Duration, enough func(rev int64) bool) time.Duration {
	samples, now := r.Self.Timeline.Ages().Dated(r.Self.Clock()), r.Self.Clock()
	interval := autocompact.SampleInterval(r.Self.Settings.Retention().Period)
	seconds := sort.Search(int((retention+interval)/time.Second), func(seconds int) bool {
		s, ok := autocompact.Expired(samples, now, retention-time.Duration(seconds)*time.Second, interval)
		return ok && enough(s.Revision)
	})
	return time.Duration(seconds) * time.Second
}

// FitsIn returns the time until so much history has expired that this member can recover from an alarm. It returns 0 if
// waiting does not help.
func (r *RoomMaker) FitsIn() time.Duration {
	retention := r.Self.Settings.Retention().Period
	if retention <= 0 {
		return 0
	}
	if r.Enabled() && r.Self.Space.Measure().Full() == nil {
		retention = cmp.Or(r.Self.Settings.MinRetention(), retention)
	}
	enough := r.enoughToRecover()
	if !enough(r.Self.Store.Revision()) {
		return 0
	}
	return max(time.Second, r.UntilExpired(retention, enough))
}

// EnoughRetentions returns the usual retentions with which this member could recover from an alarm at once. The age of
// the history depends on the retention, because that decides which gaps between samples count.
func (r *RoomMaker) EnoughRetentions() (retentions []int64) {
	enough := r.enoughToRecover()
	for _, retention := range advice.UsualRetentions() {
		if old, found := r.compactor.Expired(r.Self.Clock(), retention); found && enough(old.Revision) {
			retentions = append(retentions, int64(retention))
		}
	}
	return retentions
}

// enoughToRecover returns a function that reports whether a recovery succeeds after a compaction at a revision.
func (r *RoomMaker) enoughToRecover() func(rev int64) bool {
	a := r.Self.Store.Parts()
	own := r.Figures(a)
	return func(rev int64) bool {
		own.Packed[room.Compact] = a.Packed(rev)
		return room.Decide(room.Cluster{Members: []room.Member{own}, Recovering: true})[0].Step <= room.Compact
	}
}
