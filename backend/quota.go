package backend

import (
	"context"
	"math"
	"time"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The quota limits the size of the file, and only a defragmentation makes the file smaller. So pages that a task is
// about to free must be free before writes need them. The functions in this file see to that.

const (
	// A sixteenth of the quota, but at most mostReserve, does not count as room. Deletions need new pages before they
	// free any, and writes that were already admitted need pages, too.
	reservePart, mostReserve = 16, 64 << 20
	// pageFactor is the most space that keys and values usually take in pages, as a multiple of their size.
	pageFactor = 2
	// roomPollInterval is the interval at which AwaitRoom checks the room.
	roomPollInterval = 10 * time.Millisecond
)

// quotaHeadroom returns the size of the pages that writes can still fill before the file comes close to the quota. It
// may be negative.
func (b *Backend) quotaHeadroom() int64 {
	if b.cfg.Quota() <= 0 {
		return math.MaxInt64
	}
	if b.freeing.Load() > 0 {
		return b.unused() - b.reserve.Load()
	}
	return b.unused() - b.nextReserve()
}

// unused returns the part of the quota that writes can still fill, including the reserve.
func (b *Backend) unused() int64 {
	last := b.sizes.last()
	return b.cfg.Quota() - last.file + last.reusable() - pageFactor*b.pipeline.pendingBytes.Load()
}

// ReusableBytes returns the size of the free pages that writes can probably use before the file has to grow.
func (b *Backend) ReusableBytes() int64 { return b.sizes.last().reusable() }

// ReusableOnDisk is like ReusableBytes, but leaves out the pages that are holes.
func (b *Backend) ReusableOnDisk() int64 {
	return max(0, b.sizes.last().reusable()-b.sizes.holes.Load())
}

// nextReserve returns the reserve for a task that begins now. It leaves half of the unused space to writes. Otherwise,
// each compaction of a nearly full database would stop them.
func (b *Backend) nextReserve() int64 {
	return max(0, min(b.cfg.Quota()/reservePart, mostReserve, b.unused()/2))
}

// Freeing announces a task that will free pages, such as a compaction, and returns its debt. Until the task calls done,
// AwaitRoom waits for it.
func (b *Backend) Freeing() (debt *pace.Debt, done func(context.Context)) {
	if b.freeing.Add(1) == 1 {
		b.reserve.Store(b.nextReserve())
	}
	debt = b.cfg.Pace.NewDebt(0)
	return debt, func(ctx context.Context) {
		// bbolt reuses a page only in the second commit after the one that has freed it. Near the quota, writes may
		// need the pages earlier.
		for range 2 {
			if ctx.Err() == nil && b.sizes.last().held > b.quotaHeadroom() {
				_, _ = b.Background(ctx, nil) // the committer reports errors
			}
		}
		debt.Close()
		b.freeing.Add(-1)
	}
}

// AwaitRoom blocks while a write of the given size would bring the file close to the quota, and a task is about to free
// pages. It reports false if this is still so after maxWait, or when ctx ends. It does not wait if the file is
// already too large for the write, because free pages would not change that, or if commits fail.
func (b *Backend) AwaitRoom(ctx context.Context, bytes int64, maxWait time.Duration) bool {
	for b.freeing.Load() > 0 && b.quotaHeadroom() < bytes && b.sizes.last().file+bytes < b.cfg.Quota() {
		if b.Err() != nil {
			break
		}
		if maxWait -= roomPollInterval; maxWait < 0 || routine.Sleep(ctx, roomPollInterval) != nil {
			return false
		}
	}
	return true
}

// CommitSoon lets the pending changes wait for the default interval at most, even if Config.BatchInterval is longer.
func (b *Backend) CommitSoon() { b.pipeline.dueBy(time.Now().Add(defaultInterval)) }

// CommitNear begins a commit if the pages for the pending changes may take the file to the given size. QuotaBytes
// counts only their keys and values until then. CommitNear does not wait for the commit.
func (b *Backend) CommitNear(fileBytes int64) {
	last := b.sizes.last()
	growth := pageFactor*b.pipeline.pendingBytes.Load() - last.free
	if growth > 0 && last.file+growth >= fileBytes {
		b.pipeline.hurry()
	}
}
