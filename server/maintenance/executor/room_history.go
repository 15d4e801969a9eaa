package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// leastSampleBytes is the least amount of writes between two additional samples of the revision.
const leastSampleBytes = 64 << 10

// trim keeps the history as short as the settings allow while this member leads, and space is scarce. The usual
// compactions keep up to a tenth more than the window, and a burst in this tenth can have any size.
//
// All members have the same content, so the leader applies its own account to the smallest quota and disk.
func (r *roomMaker) trim(ctx context.Context) {
	sampled := r.pace.Written()
	known := knownLimits{}
	for range r.polls(ctx, r.wakeTrim) {
		keep := r.settings.Retention()
		if !r.view.IsLeader() || !keep.Enabled() || len(r.state.Alarms.List(pb.AlarmType_CORRUPT)) > 0 {
			continue
		}
		least := r.view.smallestLimits(ctx, known, r.limits())
		target := least.Target()
		if target <= 0 {
			continue
		}
		var err error
		window := keep.Period
		if written := r.pace.Written(); window > 0 && written-sampled > max(room.TrimBytes(target), leastSampleBytes) {
			_, expired, _ := r.compactions.Expired(r.view.Now(), window)
			sampled = written
			err = r.compactions.Sample(ctx, r.view.Now(), expired)
		}
		if err == nil {
			err = r.compact(ctx, keep, least)
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, errRetentionChanged) {
			r.logger.Warn("failed to compact near the quota; retrying", zap.Error(err))
		}
	}
}

// knownLimits has figures of the other members by their IDs. Flags change only with a restart, and thus with the
// connection. The free disk space changes at any time, so the figures also expire after limitsValidFor.
type knownLimits map[uint64]struct {
	figures          *schedulepb.Figures
	connected, asked time.Time
}

const limitsValidFor = 10 * time.Second

// smallestLimits lowers the quota and the disk of this member to the smallest ones. A member that is down counts with
// its last known figures, because it will need the room when it returns.
func (v *clusterView) smallestLimits(ctx context.Context, known knownLimits, least room.Member) room.Member {
	ctx, cancel := context.WithTimeout(ctx, roomPollInterval)
	defer cancel()
	lower := func(limit *int64, other int64) {
		if other > 0 && (*limit <= 0 || other < *limit) {
			*limit = other
		}
	}
	for _, m := range v.state.Cluster.Members() {
		q := known[m.ID]
		since := v.peers.ActiveSince(m.ID)
		if !since.IsZero() && (!since.Equal(q.connected) || time.Since(q.asked) >= limitsValidFor) {
			q.asked = time.Now() // also if it does not answer, so that a member that hangs does not delay each round
			if f := AskFigures(ctx, v.peers, m); f.File > 0 {
				q.figures, q.connected = f, since
			}
			known[m.ID] = q
		}
		if q.figures != nil {
			other := room.Member{File: q.figures.File}
			other.SetDisk(q.figures.DiskFree, nil)
			lower(&least.Quota, room.QuotaUnder(v.settings.Policy(), q.figures))
			lower(&least.Disk, other.Disk)
		}
	}
	return least
}

// compact compacts the history if that is due for a member with the given limits.
func (r *roomMaker) compact(ctx context.Context, keep autocompact.Retention, least room.Member) error {
	compacted, rev := r.state.Store.CompactRevision(), r.view.compactable()
	shortest := r.expired(r.settings.MinRetention(), 0)
	inUse := r.state.Backend.Sizes().Live()
	if max(rev, shortest) <= compacted || room.Idle(inUse, least.Target()) {
		return nil
	}
	a := r.state.Store.Account(ctx)
	m := r.figures(a)
	m.Quota, m.Disk, m.File = least.Quota, least.Disk, inUse
	switch due := r.decide(m).Due; {
	case due.Shorten && shortest > rev:
		if at, ok := r.oldestSufficient(a, rev, shortest, least.Quota); ok {
			return r.shorten(ctx, keep, at)
		}
	case due.Compact && rev > compacted && len(r.view.Alarms()) == 0: // after an alarm, the recovery compacts
		why := fmt.Sprintf("compacted at revision %d, as far as retention allows", rev)
		return ifRetentionUnchanged{r.compactions, keep}.Compact(ctx, rev, why)
	}
	return nil
}

// oldestSufficient returns the oldest sample after a revision at which a compaction frees enough, but no later one than
// shortest. ok is false if the samples have changed meanwhile.
func (r *roomMaker) oldestSufficient(a mvcc.Account, after, shortest, quota int64) (_ autocompact.Sample, ok bool) {
	samples := slices.DeleteFunc(r.compactions.ages.Dated(r.view.Now()), func(s autocompact.Sample) bool {
		return s.Revision <= after || s.Revision > shortest
	})
	if len(samples) == 0 {
		return autocompact.Sample{}, false
	}
	enough := func(i int) bool { return a.Packed(samples[i].Revision) <= room.Shortened(quota) }
	return samples[sort.Search(len(samples)-1, enough)], true
}

// shorten compacts at a sample inside the window. The event comes first, so that no such compaction is without one.
func (r *roomMaker) shorten(ctx context.Context, keep autocompact.Retention, at autocompact.Sample) error {
	if err := r.compactions.confirm(ctx, keep); err != nil {
		return err
	}
	reason := fmt.Sprintf("the history of %v does not fit into the quota; compacting at revision %d keeps %v %s",
		keep.Period, at.Revision, r.view.Now().Sub(at.Time).Round(time.Second), phrases.ShortenedRetention)
	if err := r.schedule.note(ctx, &schedulepb.Event{Kind: schedulepb.Kind_COMPACT, Reason: reason}); err != nil {
		return err
	}
	return r.compactions.proposeCompaction(ctx, at.Revision)
}

// shortenedRetention returns a warning if a compaction has taken history that would still be in the window, and ""
// otherwise.
func (m *memberFigures) shortenedRetention() string {
	if m.settings.MinRetention() <= 0 {
		return ""
	}
	for _, e := range slices.Backward(m.state.Schedule.Events(0)) {
		age := m.clock().Sub(time.Unix(0, e.Time))
		shortened := e.Kind == schedulepb.Kind_COMPACT && strings.HasSuffix(e.Reason, phrases.ShortenedRetention)
		if shortened && age < m.settings.Retention().Period {
			return fmt.Sprintf("the retention was shortened %v ago: %s; to keep all of it, set a larger "+
				"--quota with %s", max(0, age).Round(time.Second), e.Reason, cmdline.Ctl("maintenance policy set"))
		}
	}
	return ""
}

// expired returns the newest revision that is older than a retention, or will be so within the given time. The result
// is 0 if there is none, or if the retention is 0.
func (r *roomMaker) expired(retention, within time.Duration) int64 {
	if retention <= 0 {
		return 0
	}
	interval := autocompact.SampleInterval(r.settings.Retention().Period)
	s, _ := autocompact.Expired(r.compactions.ages.Dated(r.view.Now()), r.view.Now(), retention-within, interval)
	return s.Revision
}

// soonCompactable returns the newest revision that a retention allows to compact while a write waits. The time of a
// write is known only from the next sample, so a whole burst may seem a moment too young.
func (r *roomMaker) soonCompactable(retention time.Duration) int64 {
	return max(r.view.compactable(), r.expired(retention, 3*roomPollInterval))
}
