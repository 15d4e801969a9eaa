package executor

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/integrity"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

const (
	// wayBackInterval is the time between two looks of a member with a full disk at the others.
	wayBackInterval = 2 * time.Second
	// After a comparison has failed, the interval doubles up to longestWayBackInterval, because each one reads the
	// databases of the others. The first failure may only mean that they were applying a compaction.
	longestWayBackInterval = 5 * time.Minute
)

// wayBack gives up the database of this member when it is stuck, and can only return with the database of another one;
// see maintenance.WayBack.
type wayBack struct {
	self      *self.Self
	obstacles *lifetime.Obstacles
	dir       boot.Dir
	view      *ClusterView
	histories histories
	reason    atomic.Pointer[string] // for FullDisk.KeepsBecause; nil if there is none
	// lacksQuorum is the result of the last look at the others. The status may see a quorum that this member does not,
	// because it is partitioned, or has missed a change of the members.
	lacksQuorum atomic.Bool
}

// describe completes the figures of this member.
func (w *wayBack) describe(f *schedulepb.Figures) {
	d := f.FullDisk
	if d == nil {
		return
	}
	d.LeftBehind = w.self.Node.InService().Err() != nil
	// etcd sends no images. A corrupt file is evidence, and a member of two clusters may have the only copy of one.
	d.MayGiveUp = w.self.Config.Like != config.LikeEtcd && !w.view.PlainLog() && f.Damage == "" && !f.Corrupt &&
		w.obstacles.Rival() == nil
	if reason := w.reason.Load(); reason != nil {
		d.KeepsBecause = *reason
	} else if w.lacksQuorum.Load() {
		d.KeepsBecause = "it reaches no quorum of the other members that it knows"
	}
}

// awaitWayBack runs until ctx ends, or this member stops to give up its database.
func (m *Executor) awaitWayBack(ctx context.Context) {
	w := m.wayBack
	for interval := wayBackInterval; routine.Sleep(ctx, interval) == nil; {
		var held uint64
		var err error
		if m.DiskFull() {
			held, err = w.decide(ctx)
		}
		switch {
		case ctx.Err() != nil:
		case err != nil:
			w.self.Logger.Warn("the disk is full, but this member keeps its database", zap.Error(err))
			w.reason.Store(new(err.Error()))
			interval = min(2*interval, longestWayBackInterval)
		case held > 0:
			m.parts.Leadership.HandOver()
			m.parts.Life.Fail(lifetime.NoRoomError{Held: held})
			return
		default:
			w.reason.Store(nil)
			interval = wayBackInterval
		}
	}
}

// decide returns an index that a quorum of the others has applied, if this member must give up its database, and
// otherwise 0. An error is a reason to keep it that the figures do not show.
func (w *wayBack) decide(ctx context.Context) (held uint64, err error) {
	compared := w.holders(ctx)
	if len(compared) == 0 {
		return 0, nil
	}
	if err := w.dir.CheckFreesSpace(); err != nil {
		return 0, err
	}
	if err := w.compare(ctx, compared); err != nil {
		return 0, err
	}
	// The comparison may have taken long.
	holders := w.holders(ctx)
	isSame := func(a, b *schedulepb.Figures) bool { return a.Member == b.Member }
	if !slices.EqualFunc(holders, compared, isSame) {
		return 0, nil
	}
	held = math.MaxUint64
	for _, h := range holders {
		held = min(held, h.Applied)
	}
	return held, nil
}

// holders returns WayBack.Holders if the figures say that this member must give up its database, and otherwise nil.
func (w *wayBack) holders(ctx context.Context) []*schedulepb.Figures {
	if own := w.view.figures.read(); !maintenance.IsStuck(own) || !own.FullDisk.MayGiveUp {
		return nil // without asking the others
	}
	members := w.view.Figures(ctx)
	for _, f := range members {
		if f.Member != w.self.ID || !maintenance.IsStuck(f) {
			continue
		}
		way := maintenance.WayBackOf(f, members)
		w.lacksQuorum.Store(len(way.Holders) == 0)
		if way.GivesUp() {
			return way.Holders
		}
	}
	return nil
}

// compare returns an error unless all holders have the same history. If they differed, the database of this member
// might be the only evidence of which one is right.
func (w *wayBack) compare(ctx context.Context, holders []*schedulepb.Figures) error {
	ctx, cancel := context.WithTimeout(ctx, routine.ScanTimeout(hashTimeout, holders[0].File))
	defer cancel()
	revision := int64(math.MaxInt64)
	for _, h := range holders {
		revision = min(revision, h.Revision)
	}
	answers := make([]integrity.Answer, len(holders))
	var hashing sync.WaitGroup
	for i, h := range holders {
		hashing.Go(func() {
			answers[i] = w.histories.ask(ctx, integrity.Participant{ID: h.Member, Name: h.Name}, revision)
		})
	}
	hashing.Wait()
	switch v := integrity.Judge(answers); {
	case !v.Complete() || slices.ContainsFunc(answers, func(a integrity.Answer) bool { return a.Short }):
		return fmt.Errorf("it cannot compare the histories of the others yet (%s)", v.Detail())
	case !v.Equal():
		return fmt.Errorf("the histories of the others differ (%s)", v.Detail())
	}
	return nil
}
