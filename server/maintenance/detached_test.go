package maintenance

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

func callBriefly(t *testing.T, a *Agent, asked Asked) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	asked.Kind, asked.GoesOn = schedulepb.Kind_DEFRAG, true
	if _, err := a.Call(ctx, asked); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

// A client gives up three times while another member is under maintenance. The work must be done afterwards, and only once.
func TestWaitingCallSurvivesItsCaller(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, _ *slowWorker, a *Agent) {
		f.begin(&schedulepb.Task{Member: 2})
		for range 3 {
			callBriefly(t, a, Asked{HasLeader: func() bool { return true }})
		}
		f.set(func(s *schedulepb.State) { s.Open = nil })
		time.Sleep(4 * time.Hour)
		expectOutcomes(t, f, "done")
	})
}

// Work outside of the schedule survives its caller, too. It ends with the agent.
func TestUnscheduledWorkSurvivesItsCaller(t *testing.T) {
	withAgent(t, func(t *testing.T, _ *fakeSchedule, w *slowWorker, a *Agent) {
		callBriefly(t, a, Asked{HasLeader: func() bool { return false }, Unscheduled: func(ctx context.Context) (*schedulepb.Outcome, error) {
			return w.Run(ctx, nil, func(string, int64, int64) {})
		}})
		time.Sleep(time.Minute)
		a.Close()
		if stopped := w.stoppedAt(); !stopped.Equal(time.Now()) {
			t.Errorf("the work stopped at %v, and the agent at %v", stopped, time.Now())
		}
	})
}
