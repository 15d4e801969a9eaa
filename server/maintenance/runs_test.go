package maintenance

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// countingLeader is a view that counts how often the figures are collected.
type countingLeader struct {
	lonelyLeader
	collections *atomic.Int64
}

func (l countingLeader) Figures(ctx context.Context) []*schedulepb.Figures {
	l.collections.Add(1)
	return l.lonelyLeader.Figures(ctx)
}

// A new run is planned at once, even if the figures were just collected. While it stays open, minStep applies again.
func TestNewRunIsPlannedAtOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, poked := schedule.NewMemory(&schedulepb.State{}), make(chan struct{})
		view := countingLeader{collections: new(atomic.Int64)}
		c := StartCoordinator(CoordinatorConfig{
			ClusterView: view, Schedule: s, Poked: poked, Timing: DefaultTiming(time.Second), Logger: zap.NewNop(),
			Planners: []NamedPlanner{{Kind: schedulepb.Kind_DEFRAG, Planner: DefragPlanner{}}},
		})
		defer c.Close()
		expect := func(when string, want int64) {
			t.Helper()
			synctest.Wait()
			if got := view.collections.Load(); got != want {
				t.Fatalf("%s, the figures were collected %d times, want %d", when, got, want)
			}
		}
		expect("at the start", 1)
		open := &schedulepb.OpenRun{Run: &schedulepb.Run{Kind: schedulepb.Kind_DEFRAG}}
		_, err := s.Propose(t.Context(), &schedulepb.Command{Action: &schedulepb.Command_OpenRun{OpenRun: open}})
		if err != nil {
			t.Fatal(err)
		}
		expect("after the request", 2)
		if !isOpen(s.Now().Runs[0]) {
			t.Fatal("the run has ended, although a member does not answer")
		}
		poked <- struct{}{}
		expect("after another change", 2)
	})
}
