package maintenance

import (
	"context"
	"errors"
	"sync/atomic"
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
			callBriefly(t, a, Asked{View: ledCluster{}})
		}
		f.set(func(s *schedulepb.State) { s.Open = nil })
		time.Sleep(4 * time.Hour)
		expectOutcomes(t, f, "done")
	})
}

// Work outside of the schedule survives its caller, too. It ends with the agent.
func TestUnscheduledWorkSurvivesItsCaller(t *testing.T) {
	withAgent(t, func(t *testing.T, _ *fakeSchedule, w *slowWorker, a *Agent) {
		callBriefly(t, a, Asked{View: leaderlessCluster{},
			Unscheduled: func(ctx context.Context) (*schedulepb.Outcome, error) {
				return w.Run(ctx, nil, func(string, int64, int64) {})
			}})
		time.Sleep(time.Minute)
		a.Close()
		if stopped := w.stoppedAt(); !stopped.Equal(time.Now()) {
			t.Errorf("the work stopped at %v, and the agent at %v", stopped, time.Now())
		}
	})
}

// The leader is lost while a call waits for another member's task. The work must start only in its turn, or when the log must be plain.
func TestWaitingCallOutlastsAnElection(t *testing.T) {
	for _, becomesPlain := range []bool{false, true} {
		withAgent(t, func(t *testing.T, f *fakeSchedule, _ *slowWorker, a *Agent) {
			var view changingCluster
			var unscheduled atomic.Bool
			f.begin(&schedulepb.Task{Member: 2})
			callBriefly(t, a, Asked{
				View:        &view,
				Unscheduled: func(context.Context) (*schedulepb.Outcome, error) { unscheduled.Store(true); return nil, nil },
			})
			view.leaderless.Store(true)
			view.plain.Store(becomesPlain)
			time.Sleep(55 * time.Second)
			if unscheduled.Load() != becomesPlain {
				t.Fatalf("plain log: %v, started outside of the schedule: %v", becomesPlain, unscheduled.Load())
			}
			view.leaderless.Store(false)
			f.set(func(s *schedulepb.State) { s.Open = nil })
			time.Sleep(2 * time.Hour)
			if !becomesPlain {
				expectOutcomes(t, f, "done")
			}
		})
	}
}

// A call arrives without a leader, while another member's task is open. It waits until this task must have stopped, but not forever.
func TestCallWithoutLeaderWaitsForTheOpenTask(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, _ *slowWorker, a *Agent) {
		f.begin(&schedulepb.Task{Member: 2})
		start, timing := time.Now(), a.cfg.Timing
		_, err := a.Call(t.Context(), Asked{
			View:        leaderlessCluster{},
			Unscheduled: func(context.Context) (*schedulepb.Outcome, error) { return nil, nil },
		})
		if waited := time.Since(start); err != nil || waited < timing.Abandon || waited > timing.Abandon+timing.Report {
			t.Errorf("the call ended after %v: %v", waited, err)
		}
	})
}
