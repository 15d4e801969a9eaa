package backups

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

const (
	// sampleInterval is the time between two samples. It determines the precision of a restore to a point in time.
	sampleInterval = time.Second
	// unseenAfter is the time without a look at the revision after which a restore must not rely on the last sample.
	unseenAfter = 3 * sampleInterval
	// maxSamples limits the number of samples in memory. When it is reached, every second sample in the older half is dropped, so older
	// samples are further apart. If the revision changes every second, the samples are 1 s apart for the last 2 h, about 16 s apart after
	// 6 h, and about 10 min apart after 12 h.
	maxSamples = 16 << 10
)

// clock records which revision is current at which time, at most once per second and only if the revision has changed. The samples of a
// member stay in its memory, and each backup includes the ones that it needs.
type clock struct {
	revision func() int64
	now      func() time.Time
	// hasLeader and catchUp are Config.HasLeader and Config.CatchUp.
	hasLeader func() bool
	catchUp   func(context.Context) error

	mu      sync.Mutex
	seen    time.Time       // of the last look at the revision
	samples []backup.Sample // ascending by time
}

// run takes samples until ctx ends, but only while the function wanted returns true. The function changed returns a channel that is
// closed when this result may have changed.
func (c *clock) run(ctx context.Context, wanted func() bool, changed func() <-chan struct{}) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		change := changed()
		if wanted() {
			if c.isCurrent(ctx) {
				c.sample(c.now())
			}
			timer.Reset(sampleInterval)
			change = nil // no need to wait for a change, because the timer ends the wait soon
		} else {
			timer.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-change:
		case <-timer.C:
		}
	}
}

// isCurrent reports whether the revision of this member is that of the cluster. After an absence, it waits for this.
func (c *clock) isCurrent(ctx context.Context) bool {
	if c.hasLeader != nil && !c.hasLeader() {
		return false
	}
	c.mu.Lock()
	absent := !c.nextLocked(c.now(), 0).UnseenSince.IsZero()
	c.mu.Unlock()
	return !absent || c.catchUp == nil || c.catchUp(ctx) == nil
}

// nextLocked returns a sample that follows the last look.
func (c *clock) nextLocked(now time.Time, rev int64) backup.Sample {
	s := backup.Sample{Time: now.UTC().Round(0), Revision: rev}
	if c.seen.IsZero() {
		s.UnseenSince = time.Unix(0, 0).UTC()
	} else if s.Time.Sub(c.seen) > unseenAfter {
		s.UnseenSince = c.seen
	}
	return s
}

func (c *clock) sample(now time.Time) {
	rev := c.revision()
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.nextLocked(now, rev)
	c.seen = s.Time
	if n := len(c.samples); n > 0 && c.samples[n-1].Revision == rev {
		return
	}
	c.samples = append(c.samples, s)
	if len(c.samples) < maxSamples {
		return
	}
	thinned := c.samples[:0]
	for i, s := range c.samples {
		if i >= maxSamples/2 || i%2 == 0 {
			thinned = append(thinned, s)
		} else if last := &thinned[len(thinned)-1]; !s.UnseenSince.IsZero() {
			s.UnseenSince = cmp.Or(last.UnseenSince, s.UnseenSince)
			*last = s
		}
	}
	c.samples = thinned
}

// after returns the samples of revisions above rev.
func (c *clock) after(rev int64) []backup.Sample {
	c.mu.Lock()
	defer c.mu.Unlock()
	samples := slices.Clone(c.samples)
	if s := c.nextLocked(c.now(), c.revision()); !s.UnseenSince.IsZero() { // the backup is faster than the next look
		samples = append(samples, s)
	}
	return slices.DeleteFunc(samples, func(s backup.Sample) bool { return s.Revision <= rev })
}
