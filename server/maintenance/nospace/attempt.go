package nospace

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// This file has what can go wrong while a member raises its alarm: there is no leader, or an operator disarms.

// raiseTimeout limits an attempt to raise the alarm. The attempt fails if there is no leader, or if the disk has no
// room for the log.
const raiseTimeout = 5 * time.Second

// leaderlessTimeout replaces raiseTimeout while there is no leader. It is long enough for a usual election, and short
// enough for the refusal to reach etcdctl, which waits for 5 s.
const leaderlessTimeout = 3 * time.Second

// limitAttempt returns the context for an attempt to raise the alarm.
func (g *Guard) limitAttempt(caller context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(caller, raiseTimeout)
	leaderless := time.AfterFunc(leaderlessTimeout, func() {
		for g.Self.Node.Lead() != 0 && ctx.Err() == nil {
			_ = routine.Sleep(ctx, proposal.RetryInterval) // the loop checks ctx
		}
		cancel()
	})
	return ctx, func() {
		leaderless.Stop()
		cancel()
	}
}

// isOvertaken reports whether an operator's disarm has answered the cause. disarms is the number of disarms when the
// attempt began.
func (g *Guard) isOvertaken(why cause, disarms uint64) bool {
	return g.Self.Alarms.Disarms() != disarms && !why.outlastsDisarm()
}

// lowerIfOvertaken lowers the alarm that was just raised, if an operator has disarmed that of another member while the
// proposal was in flight. Apply cannot refuse the proposal then, because etcd and earlier releases would accept it.
func (g *Guard) lowerIfOvertaken(ctx context.Context, why cause, disarms uint64) {
	if !g.isOvertaken(why, disarms) || !g.Self.Alarms.Raised(Alarm(g.Self.ID)) {
		return
	}
	g.Self.Logger.Info("a disarm overtook the NOSPACE alarm of this member; lowering it")
	if err := g.lower(ctx); err != nil {
		g.Self.Logger.Warn("failed to lower the NOSPACE alarm; disarm it again", zap.Error(err))
	}
}
