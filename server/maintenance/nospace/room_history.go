package nospace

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
func (r *RoomMaker) trim(ctx context.Context) {
	sampled := r.Self.Pace.Written()
	for range r.polls(ctx, r.wakeTrim) {
		keep := r.Self.Settings.Retention()
		if !r.Self.Node.IsLeader() || !keep.Enabled() || len(r.Self.Alarms.List(pb.AlarmType_CORRUPT)) > 0 {
			continue
		}
		least := r.smallestLimits(ctx)
		target := least.Target()
		if target <= 0 {
			continue
		}
		var err error
		window := keep.Period
		written := r.Self.Pace.Written()
		if window > 0 && written-sampled > max(room.TrimBytes(target), leastSampleBytes) {
			expired, _ := r.compactor.Expired(r.Self.Clock(), window)
			sampled = written
			err = r.compactor.Sample(ctx, r.Self.Clock(), expired.Time)
		}
		if err == nil {
			err = r.compact(ctx, keep, least)
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, context.Canceled) {
			r.Self.Logger.Warn("failed to compact near the quota; retrying", zap.Error(err))
		}
	}
}

// smallestLimits returns the limits of this member, with the smallest quota and disk of all members. A member that is
// down counts, because it will need the room when it returns.
func (r *RoomMaker) smallestLimits(ctx context.Context) room.Member {
	least := r.limits()
	lower := func(limit *int64, other int64) {
		if other > 0 && (*limit <= 0 || other < *limit) {
			*limit = other
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lookInterval)
	defer cancel()
	for _, f := range r.Executor.LastFigures(ctx) {
		other := room.Member{File: f.File, Needs: room.NeedsOf(f)}
		other.SetDisk(room.FreeOf(f), nil)
		lower(&least.Quota, room.QuotaUnder(r.Self.Settings.Policy(), f))
		lower(&least.Disk, other.Disk)
	}
	return least
}

// compact compacts the history if that is due for a member with the given limits.
func (r *RoomMaker) compact(ctx context.Context, keep autocompact.Retention, least room.Member) error {
	compacted, rev := r.Self.Store.CompactRevision(), r.Executor.Compactable()
	shortest := r.expired(r.Self.Settings.MinRetention(), 0)
	inUse := r.Self.Backend.Sizes().Live()
	if max(rev, shortest) <= compacted || room.Idle(inUse, least.Target()) {
		return nil
	}
	a := r.Self.Store.Account(ctx)
	m := r.Figures(a)
	m.Quota, m.Disk, m.File = least.Quota, least.Disk, inUse
	switch due := r.Decide(m).Due; {
	case due.Shorten && shortest > rev:
		if at, ok := r.oldestSufficient(a, rev, shortest, least.Quota); ok {
			return r.shorten(ctx, keep, at)
		}
	case due.Compact && rev > compacted && !r.hasAlarm(): // after an alarm, the recovery compacts
		why := fmt.Sprintf("compacted at revision %d, as far as retention allows", rev)
		return r.compactor.Compact(ctx, keep, rev, why)
	}
	return nil
}

// oldestSufficient returns the oldest sample after a revision at which a compaction frees enough, but no later one than
// shortest. ok is false if the samples have changed meanwhile.
func (r *RoomMaker) oldestSufficient(a mvcc.Account, after, shortest, quota int64) (_ autocompact.Sample, ok bool) {
	samples := slices.DeleteFunc(r.Self.Timeline.Ages().Dated(r.Self.Clock()), func(s autocompact.Sample) bool {
		return s.Revision <= after || s.Revision > shortest
	})
	if len(samples) == 0 {
		return autocompact.Sample{}, false
	}
	enough := func(i int) bool { return a.Packed(samples[i].Revision) <= room.Shortened(quota) }
	return samples[sort.Search(len(samples)-1, enough)], true
}

// shorten compacts at a sample inside the window.
func (r *RoomMaker) shorten(ctx context.Context, keep autocompact.Retention, at autocompact.Sample) error {
	reason := fmt.Sprintf("the history of %v does not fit into the quota; compacting at revision %d keeps %v %s",
		keep.Period, at.Revision, r.Self.Clock().Sub(at.Time).Round(time.Second), phrases.ShortenedRetention)
	return r.compactor.Shorten(ctx, keep, at.Revision, reason)
}

// ShortenedRetention returns a warning if a compaction has taken history that would still be in the window, and ""
// otherwise.
func (r *RoomMaker) ShortenedRetention() string {
	if r.Self.Settings.MinRetention() <= 0 {
		return ""
	}
	for _, e := range slices.Backward(r.Self.Schedule.Events(0)) {
		age := r.Self.Clock().Sub(time.Unix(0, e.Time))
		shortened := e.Kind == schedulepb.Kind_COMPACT && strings.HasSuffix(e.Reason, phrases.ShortenedRetention)
		if shortened && age < r.Self.Settings.Retention().Period {
			return fmt.Sprintf("the retention was shortened %v ago: %s; to keep all of it, set a larger "+
				"--quota with %s", max(0, age).Round(time.Second), e.Reason, cmdline.Ctl("maintenance policy set"))
		}
	}
	return ""
}

// expired returns the newest revision that is older than a retention, or will be so within the given time. The result
// is 0 if there is none, or if the retention is 0.
func (r *RoomMaker) expired(retention, within time.Duration) int64 {
	if retention <= 0 {
		return 0
	}
	interval := autocompact.SampleInterval(r.Self.Settings.Retention().Period)
	now := r.Self.Clock()
	s, _ := autocompact.Expired(r.Self.Timeline.Ages().Dated(now), now, retention-within, interval)
	return s.Revision
}

// soonCompactable returns the newest revision that a retention allows to compact while a write waits. The time of a
// write is known only from the next sample, so a whole burst may seem a moment too young.
func (r *RoomMaker) soonCompactable(retention time.Duration) int64 {
	return max(r.Executor.Compactable(), r.expired(retention, 3*lookInterval))
}
