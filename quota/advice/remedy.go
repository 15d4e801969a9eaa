package advice

import (
	"cmp"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/quota/room"
)

const (
	// leastRetention is the interval at which Kubernetes compacts. With less, watchers cannot resume after an outage.
	leastRetention = 5 * time.Minute
	// usualRetention is advised if the rate of writes is unknown.
	usualRetention = time.Hour
	// Writes may take rateMargin times their size in the file: pages can be more than half empty, and compactions lag.
	rateMargin = 3
	// A rate of writes justifies no quota above mostQuotaForRate, which is the largest that etcd suggests.
	mostQuotaForRate = 8 << 30
)

// relief makes room at once. At most one field is set.
type relief struct {
	quota     int64
	compact   bool          // the whole history
	retention time.Duration // a shorter one, by which enough history has expired already
}

// prevention keeps the file from filling up again.
type prevention struct {
	room.Change
	// kept is the time whose writes must fit, or 0 if the rate plays no part. tooFast is set if no quota holds them.
	kept    time.Duration
	tooFast bool
	// done is set if an earlier step has made the change.
	done bool
}

// relieve applies rule 1. It also raises the quota for content that only just fits, because its size is an estimate.
func (s Situation) relieve() relief {
	data := s.data() + s.MoreData
	compactable := s.Revision > s.Compacted && s.retained() > 0
	r := relief{compact: compactable && s.retained() > s.Quota/4 && !s.retentionFits()}
	harmsBackups := r.compact && retentionForBackups(s.Policy) > 0
	if room.Idle(data, s.Quota) && !room.Crowded(s.sizeAfter(r), s.Quota) && !harmsBackups {
		return r
	}
	if quota := s.doubled(); quota > 0 {
		return relief{quota: quota}
	}
	return relief{compact: compactable && room.Crowded(s.Packed[room.Compact], s.Quota)}
}

// sizeAfter returns the size of the file after a relief and a recovery.
func (s Situation) sizeAfter(r relief) int64 {
	if r.compact {
		return s.Packed[room.DropHistory]
	}
	return s.Packed[room.Compact]
}

// retentionFits reports whether the file has all the history that the retention keeps, and has room besides. Automatic
// recovery is then enough, because it compacts and defragments in time.
func (s Situation) retentionFits() bool {
	complete := s.Retention.Revisions > 0 && s.Revision-s.Compacted >= s.Retention.Revisions
	if written := s.rate() * s.Retention.Period.Seconds(); written > 0 && s.Compacted > 0 { // a new one keeps more
		// Much more history than was written comes from a deletion, and stays while new writes add theirs.
		kept := float64(s.Account.GetHistory() - s.expired())
		complete = kept >= 0.9*written && kept <= 1.25*written
	}
	return complete && !s.OnlyFlags && !room.Crowded(s.Packed[room.Compact]+s.retained()/9, s.Quota)
}

// prevent applies the rules 2 to 4 to the file that a relief leaves.
func (s Situation) prevent(r relief) (p prevention) {
	p.Recover = !s.recovers() && !s.OnlyFlags
	if r.quota == 0 && !room.Idle(s.data(), s.Quota) { // rule 1 also holds for a file that needs no relief
		p.Quota = s.doubled()
	}
	quota := max(s.Quota, r.quota, p.Quota)
	var needed int64
	choices, keeps := s.retentions()
	for _, p.kept = range choices {
		needed = s.sizeAfter(r) + int64(rateMargin*s.rate()*p.kept.Seconds())
		if !room.Crowded(needed, quota) {
			break
		}
	}
	switch {
	case s.rate() > 0 && p.kept > 0 && room.Crowded(needed, quota):
		larger := quotaFor(needed, s.mostForRate())
		p.Quota, p.tooFast = max(p.Quota, larger), larger == 0
	case p.kept == 0 && r.compact: // the retention has not fitted, by an unknown amount
		p.Quota = s.doubled()
	}
	if !keeps && p.kept != s.Retention.Period && !(p.tooFast && s.Retention.Enabled()) {
		p.Retention = p.kept
	}
	return p
}

// quotaFirst makes the larger quota of a prevention the relief. That takes a moment, and gives up no history.
func (s Situation) quotaFirst(r relief, p prevention) (relief, prevention) {
	if r.compact && p.Quota > 0 {
		whole := s.prevent(relief{})
		if quota := max(p.Quota, whole.Quota); !room.Crowded(s.Packed[room.Compact], quota) {
			r, p = relief{quota: quota}, whole
		}
	}
	if r.quota > 0 {
		r.quota, p.Quota = max(r.quota, p.Quota), 0
	}
	return r, p
}

// spareHistory applies rule 5: it replaces the compaction of the whole history if a milder step ends the alarm.
func (a Alarm) spareHistory(r relief, p prevention) (relief, prevention) {
	if r.compact && a.verdict().Fits {
		// The history that stays must neither crowd the file, nor cost a shorter retention.
		milder, crowded := relief{}, room.Crowded(a.Packed[room.Compact], a.Quota)
		if crowded || a.prevent(milder).kept < p.kept {
			milder.quota = a.doubled()
		}
		if milder.quota > 0 || !crowded {
			r, p = milder, a.prevent(milder)
		}
	}
	r, p = a.quotaFirst(r, p)
	if r.compact && slices.Contains(a.EnoughRetentions, p.Retention) {
		r, p.Retention = relief{retention: p.Retention}, 0
	}
	return r, p
}

// UsualRetentions returns the retentions from which the advice chooses, longest first.
func UsualRetentions() []time.Duration {
	const m, h = time.Minute, time.Hour
	return []time.Duration{24 * h, 8 * h, 3 * h, h, 30 * m, 10 * m, leastRetention}
}

// retentions returns the times of history to choose from, longest first. If keeps is set, the retention stays as it
// is, and a choice only says for how long it needs room.
func (s Situation) retentions() (choices []time.Duration, keeps bool) {
	// The policy refuses a retention that does not exceed MinRetention.
	least := max(leastRetention, retentionForBackups(s.Policy), 2*s.MinRetention)
	switch {
	case s.Retention.Enabled() && (s.rate() == 0 || s.mostlyData() || s.retentionFits()):
		return nil, true
	case s.shortens():
		return []time.Duration{s.MinRetention}, true
	case s.rate() == 0:
		return []time.Duration{max(usualRetention, least)}, false
	}
	longest := max(cmp.Or(s.Retention.Period, 24*time.Hour), least)
	choices = slices.Concat([]time.Duration{longest}, UsualRetentions(), []time.Duration{least})
	return slices.DeleteFunc(choices, func(d time.Duration) bool { return d < least || d > longest }), false
}

func (s Situation) mostForRate() int64 { return min(s.MostQuota, max(mostQuotaForRate, s.doubled())) }

// doubled returns a quota of about twice the current one, or as much of it as the limits allow. It returns 0 if they
// allow none that helps.
func (s Situation) doubled() int64 {
	file := max(s.Quota, s.File)
	wanted := max(file+file/4, s.data()/5*8) // the data then takes less than half, so rule 1 does not apply again
	return cmp.Or(quotaFor(wanted, s.MostQuota), quotaFor(file, s.MostQuota))
}

// quotaFor returns a round quota that content of a size does not crowd, or 0 if there is none up to most.
func quotaFor(size, most int64) int64 {
	quota := int64(1 << 20)
	for room.Crowded(size, quota) && quota < min(most, 1<<62) {
		quota *= 2
	}
	if quota = min(quota, most>>20<<20); room.Crowded(size, quota) {
		return 0
	}
	return quota
}
