package admin

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// electionsToWait is the number of election timeouts without a leader after which the probable cause is logged. A normal election takes one
// or two.
const electionsToWait = 5

// LogLostLeader logs the probable cause when there has been no leader for some time, once for each such period.
func (s Service) LogLostLeader(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.Self.Node.LeaderChanged()
		if s.Self.Node.Lead() == 0 {
			wait := electionsToWait * s.Self.Config.ElectionTimeout
			select {
			case <-ctx.Done():
				return
			case <-changed:
				continue
			case <-time.After(wait):
			}
			if r, err := s.Status(ctx, nil); err == nil && r.Leader == 0 && len(r.Problems) > 0 {
				s.Self.Logger.Warn("there is no leader", zap.Duration("for", wait),
					zap.String("problem", r.Problems[0]))
			}
		}
		_ = routine.Await(ctx, changed) // the loop checks ctx
	}
}
