package maintenance

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// lonelyLeader is the view of a leader whose only follower does not answer.
type lonelyLeader struct{}

func (lonelyLeader) Now() time.Time                 { return time.Now() }
func (lonelyLeader) IsLeader() bool                 { return true }
func (lonelyLeader) LeaderChanged() <-chan struct{} { return nil }
func (lonelyLeader) Figures(context.Context) []*schedulepb.Figures {
	return []*schedulepb.Figures{
		{Member: 1, Name: "m1", IsLeader: true}, {Member: 2, Name: "m2", Unhealthy: health.NoAnswer},
	}
}
func (lonelyLeader) Members() []uint64           { return []uint64{1, 2} }
func (lonelyLeader) Alarms() []*pb.AlarmMember   { return nil }
func (lonelyLeader) PlainLog() bool              { return false }
func (lonelyLeader) Flags() *schedulepb.Policy   { return &schedulepb.Policy{} }
func (lonelyLeader) Retained(time.Time) Retained { return Retained{} }

// A run times out after the requested duration, even if the clock of the member that received the request is wrong.
func TestRunOfAMemberWithAnotherClock(t *testing.T) {
	for _, ahead := range []time.Duration{-8 * time.Hour, 0, 8 * time.Hour} {
		virtual.Test(t, func(t *testing.T) {
			s := schedule.NewMemory(&schedulepb.State{})
			c := StartCoordinator(CoordinatorConfig{
				ClusterView: lonelyLeader{}, Schedule: s, Planners: []NamedPlanner{{Kind: schedulepb.Kind_DEFRAG, Planner: DefragPlanner{}}},
				Timing: DefaultTiming(time.Second), Logger: zap.NewNop(),
			})
			defer c.Close()
			asked := time.Now().Add(ahead)
			_, err := s.Propose(t.Context(), &schedulepb.Command{Time: asked.UnixNano(), Action: &schedulepb.Command_OpenRun{
				OpenRun: &schedulepb.OpenRun{Run: &schedulepb.Run{Kind: schedulepb.Kind_DEFRAG, Deadline: asked.Add(time.Hour).UnixNano()}},
			}})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(59 * time.Minute)
			if run := s.Now().Runs[0]; run.State != schedulepb.Run_OPEN {
				t.Errorf("%v ahead: within its hour, the run has ended: %s", ahead, run.Message)
			}
			time.Sleep(2 * time.Minute)
			if run := s.Now().Runs[0]; run.State != schedulepb.Run_FAILED || !strings.Contains(run.Message, "m2 does not answer") {
				t.Errorf("%v ahead: after an hour, the run is %v: %s", ahead, run.State, run.Message)
			}
		})
	}
}
