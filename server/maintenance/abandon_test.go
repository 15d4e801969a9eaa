package maintenance

import (
	"context"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// losingLeader is the view of a leader that cannot reach member 2 from the given time on.
type losingLeader struct {
	lonelyLeader
	lost time.Time
}

func (l losingLeader) Figures(context.Context) []*schedulepb.Figures {
	contact := &schedulepb.Contact{Member: 2, Silent: int64(max(0, time.Since(l.lost)))}
	return []*schedulepb.Figures{{Member: 1, IsLeader: true, Contacts: []*schedulepb.Contact{contact}}}
}

func TestWhenASilentTaskIsClosed(t *testing.T) {
	for name, test := range map[string]struct {
		reports      uint64
		lost, closed time.Duration
	}{
		"unreachable":       {1, 0, 30 * time.Second},
		"unreachable later": {1, 10 * time.Second, 40 * time.Second},
		"stopped":           {0, 0, 10 * time.Second},
		"reachable":         {1, time.Hour, time.Minute},
		"never reported":    {0, 0, time.Minute},
	} {
		virtual.Test(t, func(t *testing.T) {
			f := newFakeSchedule()
			f.begin(&schedulepb.Task{Member: 2, Reports: test.reports})
			c := StartCoordinator(CoordinatorConfig{
				ClusterView: losingLeader{lost: time.Now().Add(test.lost)}, Schedule: f, Timing: DefaultTiming(time.Second), Logger: zap.NewNop(),
				HasStopped: func(context.Context, uint64) bool { return name == "stopped" },
			})
			defer c.Close()
			time.Sleep(test.closed - time.Millisecond)
			before := f.Now().Open
			time.Sleep(2 * time.Millisecond)
			if after := f.Now().Open; before == nil || after != nil {
				t.Errorf("%s: open just before %v: %v, just after: %v", name, test.closed, before, after)
			}
		})
	}
}
