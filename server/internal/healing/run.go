package healing

import (
	"context"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// Run looks for damage and reacts to it, until ctx ends.
func (h *Healer) Run(ctx context.Context, cluster Cluster) {
	if h == nil {
		return
	}
	h.cluster = cluster
	var helpers sync.WaitGroup
	defer helpers.Wait()
	helpers.Go(func() { h.check(ctx) })
	if damage := h.cfg.Repaired; damage != nil {
		helpers.Go(func() { h.record(ctx, "the start has replaced a damaged database", damage) })
		alarm := quota.Alarm{Member: h.cfg.ID, Type: pb.AlarmType_CORRUPT}
		if h.mayRebuild() && h.hasSubstitute() && h.cfg.State.Alarms.Raised(alarm) {
			helpers.Go(func() { h.lowerAlarm(ctx) })
		}
	}
	for range routine.Each(ctx, h.cfg.State.Backend.DamageChanged()) {
		damage := h.damage()
		if damage == nil {
			continue
		}
		if h.cfg.StartAgain(damage) {
			h.logDamage(fmt.Sprintf("%v; the member starts again to rebuild the database from its log", damage))
			return
		}
		h.logDamage(h.Status())
		helpers.Go(func() { h.record(ctx, "the database is damaged", damage) })
		h.whileDamaged(ctx)
	}
}

func (h *Healer) logDamage(status string) {
	h.cfg.Logger.Error("found damage in the database; check the disk of this member",
		zap.String("path", h.cfg.State.Backend.Path()), zap.String("damage", status))
}

// record sets the metric, and adds the damage to the history as soon as there is a leader.
func (h *Healer) record(ctx context.Context, event string, damage error) {
	h.foundAt.Store(time.Now().Unix())
	text := fmt.Sprintf("%s, so the disk is suspect: %v", event, damage)
	for h.cluster.Note(ctx, text) != nil && routine.Sleep(ctx, lookInterval) == nil {
	}
}

// whileDamaged returns when the damage is gone, or ctx has ended.
func (h *Healer) whileDamaged(ctx context.Context) {
	sources := make(chan struct{}, 1)
	var rebuilding sync.WaitGroup
	rebuilding.Go(func() { h.rebuild(ctx, sources) })
	defer rebuilding.Wait()
	defer close(sources)
	var recorded error
	for damage := h.damage(); damage != nil; damage = h.damage() {
		if h.withdraws() {
			h.withdraw()
		}
		if h.look(ctx) {
			routine.Signal(sources)
		}
		if damage != recorded && h.cfg.State.Backend.RecordDamage(ctx) == nil {
			recorded = damage
			h.cfg.State.Store.CheckpointSoon()
		}
		if !h.pause(ctx) {
			return
		}
	}
	h.cfg.State.Store.Stats() // waits until the users and leases of a new database are in place
	h.contradicted.Store(false)
	h.lastResort.Store(false)
	h.serve()
	h.cfg.Logger.Info("the database is sound again")
}

// pause waits for lookInterval, or until the damage changes. It returns false if ctx ends.
func (h *Healer) pause(ctx context.Context) bool {
	timer := time.NewTimer(lookInterval)
	defer timer.Stop()
	select {
	case <-h.cfg.State.Backend.DamageChanged():
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// look asks the other members how they are, and reports whether a sound one answers. A leader hands over to it.
//
// One member that waits for a comparison is not enough while another one is down. The copy would repeat its damage, and
// the two would outvote the member that returns. A member that is unconfirmed only because of a state transfer is
// enough, since its sender has checked the data.
func (h *Healer) look(ctx context.Context) bool {
	others, answers, confirmed := 0, 0, false
	var successor *schedulepb.Figures
	for _, f := range h.cluster.Figures(ctx) {
		if f.Member == h.cfg.ID || f.NotStarted || f.Damage != "" || f.Corrupt {
			continue
		}
		if others++; f.File > 0 {
			answers, confirmed = answers+1, confirmed || !f.WantsComparison
		}
		if !f.IsLearner && f.Unhealthy == "" && f.Applied > successor.GetApplied() {
			successor = f
		}
	}
	if h.lastResort.Store(others == 0); !h.withdraws() && h.damage() != nil {
		h.serve()
	}
	if successor != nil && h.cfg.Node.IsLeader() {
		ctx, cancel := context.WithTimeout(ctx, lookInterval)
		defer cancel()
		if err := h.cfg.Node.TransferLeadership(ctx, successor.Member); err != nil {
			h.cfg.Logger.Warn("could not hand over leadership",
				zap.String("to", identity.Hex(successor.Member)), zap.Error(err))
		}
	}
	return confirmed || answers > 1 || answers == 1 && others == 1
}

// rebuild tries to rebuild the member whenever sources says that a sound member answers, until this channel is closed.
func (h *Healer) rebuild(ctx context.Context, sources <-chan struct{}) {
	failures, pause, next := 0, lookInterval, time.Now()
	for range sources {
		damage := h.damage()
		if damage == nil || !h.mayRebuild() || time.Now().Before(next) {
			continue
		}
		outcome, err := h.cluster.Rebuild(ctx, "its database is damaged")
		if outcome.GetResult() != schedulepb.Outcome_FAILED || h.damage() == nil {
			continue
		}
		pause = min(4*pause, longestPause)
		next = time.Now().Add(pause)
		if failures++; failures >= alarmFailures {
			h.cfg.Logger.Error("could not rebuild the database; raising the CORRUPT alarm", zap.Error(err))
			_ = h.cluster.SetCorrupt(ctx, true) // repeated after the next failure
		}
	}
	if failures >= alarmFailures {
		h.lowerAlarm(ctx)
	}
}

// lowerAlarm lowers this member's CORRUPT alarm as soon as there is a leader.
func (h *Healer) lowerAlarm(ctx context.Context) {
	for ctx.Err() == nil && h.cluster.SetCorrupt(ctx, false) != nil {
		_ = routine.Sleep(ctx, lookInterval) // the loop checks ctx
	}
}
