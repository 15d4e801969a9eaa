package nospace

import (
	"context"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
)

const (
	// diskPollInterval is the interval at which the disks are measured, because other programs may fill them.
	diskPollInterval = time.Second
	// neededFor is the longest delay before a member raises NOSPACE for a nearly full disk, if the other members cannot
	// continue without this one. They may soon be able to, or maintenance may make room. Its writes wait meanwhile.
	neededFor = 5 * time.Second
	// markFile is an empty file next to the database. It exists while the member's alarm is for its disk, so that the
	// alarm ends even if the member is restarted with a larger disk. etcd's alarms have no field for their cause.
	markFile = "full-disk.mark"
)

// WatchDisk raises NOSPACE when a disk is nearly full, unless the other members can continue without this one. In that
// case, this member may lag, and catches up when there is space again. WatchDisk lowers its alarm when the cause ends.
//
// spares reports whether the voters that have free space on their disks are a majority without this member. stepDown
// transfers leadership if this member leads.
func (g *Guard) WatchDisk(ctx context.Context, spares func(context.Context) bool, stepDown func()) {
	if _, err := g.Files.Stat(g.markPath()); err == nil {
		g.forDisk.Store(true)
	}
	ticker := time.NewTicker(diskPollInterval)
	defer ticker.Stop()
	var short *shortage // nil unless the other members cannot continue without this one
	for {
		g.Disk.Measure()
		full := g.Disk.Full()
		spared := full != nil && spares(ctx)
		if was := g.spared.Swap(spared); spared && !was {
			g.logger.Warn("the disk is nearly full; the other members continue without this one", full.Fields()...)
		}
		switch {
		case full == nil:
			short = nil
			g.lowerForDisk(ctx)
		case spared:
			short = nil
			stepDown()
			g.lowerForDisk(ctx)
		case g.Log.Alarms.Raised(Alarm(g.ID)):
			short = nil
		default:
			if short == nil {
				short = &shortage{since: time.Now(), fileBytes: g.Limit.Size()}
			}
			if !g.mayPass(ctx, short) {
				g.raiseForDisk(ctx)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-g.full:
		case <-ticker.C:
		}
	}
}

// shortage is a time in which a disk is nearly full, and the cluster needs this member.
type shortage struct {
	since     time.Time
	fileBytes int64     // at its start
	pending   time.Time // when changes were last seen waiting for their commit
}

// mayPass reports whether the alarm can wait, because the WAL, maintenance or another member may end the shortage.
func (g *Guard) mayPass(ctx context.Context, s *shortage) bool {
	// Writes through other members or a standby do not wait. If they took the reserve, not even the alarm would fit.
	// Without other members, the file grows only by the writes that were already accepted.
	others := len(g.Log.Cluster.Members()) > 1
	if time.Since(s.since) >= neededFor || others && g.Limit.Size()-s.fileBytes >= reserve.Last {
		return false
	}
	// Until a write is committed to the database, and a moment longer, it takes space in the WAL too. A commit may also
	// have ended just before the shortage.
	if g.Backend.Sizes().Pending > 0 || !others && s.pending.IsZero() {
		s.pending = time.Now()
	}
	return time.Since(s.pending) < diskPollInterval || g.MakesRoom(ctx, 0) || !g.alone()
}

// awaitDisk keeps a write from taking the reserve of a nearly full disk. It waits until there is space again, the other
// members continue without this one, or the alarm is raised.
func (g *Guard) awaitDisk(ctx context.Context, req *pb.InternalRaftRequest) error {
	if g.Disk.Full() == nil || g.spared.Load() {
		return nil
	}
	if g.Log.Alarms.Check(req) == nil { // otherwise, WatchDisk has nothing to decide
		routine.Signal(g.full)
	}
	g.waiting.Add(1)
	defer g.waiting.Add(-1)
	waitCtx, cancel := context.WithTimeout(ctx, min(maxWait(ctx), neededFor+diskPollInterval))
	defer cancel()
	for g.stillFull() && !g.spared.Load() {
		if g.Log.Alarms.Check(req) != nil {
			return quota.ErrNoSpace
		}
		if routine.Sleep(waitCtx, roomPollInterval) != nil {
			return g.diskRefusal(ctx)
		}
	}
	return nil
}

// stillFull reports whether a disk is nearly full. However many writes wait, they share one measurement in each
// roomPollInterval.
func (g *Guard) stillFull() bool {
	if g.measured.claim(roomPollInterval) {
		return g.Disk.Measure()
	}
	return g.Disk.Full() != nil
}

// diskRefusal returns the error for a write that has waited for a disk as long as it can.
func (g *Guard) diskRefusal(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case g.MakesRoom(ctx, 0):
		return raftnode.ErrTooManyRequests
	}
	return quota.ErrNoSpace
}

func (g *Guard) raiseForDisk(ctx context.Context) {
	if full := g.Disk.Full(); full != nil {
		g.raise(ctx, true, g.Disk.Measure, g.Disk.Measure, "the disk is nearly full; raising alarm", full.Fields()...)
	}
}

// lowerForDisk lowers this member's alarm if the disk was its only cause. After a failure, the next call tries again.
func (g *Guard) lowerForDisk(ctx context.Context) {
	if !g.forDisk.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, raiseTimeout)
	defer cancel()
	if !g.lock(ctx) {
		return
	}
	defer g.unlock()
	// Propose this even if no alarm is visible. The proposal that raises it may still wait for the disk.
	if limit := g.Limit.Bytes(); g.forDisk.Load() && (limit < 0 || g.Limit.Size() < limit) {
		if g.propose(ctx, pb.AlarmRequest_DEACTIVATE) != nil {
			return
		}
		g.logger.Info("lowered the NOSPACE alarm that this member had raised for its disk")
	}
	g.mark(false)
}

func (g *Guard) markPath() string {
	return filepath.Join(filepath.Dir(g.Backend.Path()), markFile)
}

// mark records the cause of the alarm. The caller must hold the lock.
func (g *Guard) mark(forDisk bool) {
	if g.forDisk.Swap(forDisk) == forDisk {
		return
	}
	path := g.markPath()
	var err error
	if forDisk {
		err = vfs.WriteFile(g.Files, filepath.Join(filepath.Dir(path), "tmp-"+markFile), path, nil)
	} else if err = g.Files.RemoveAll(path); err == nil {
		err = g.Files.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		g.logger.Warn("failed to record the cause of the NOSPACE alarm for the next start", zap.Error(err))
	}
}
