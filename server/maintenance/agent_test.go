package maintenance

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// fakeSchedule is a schedule in memory. It can simulate a partition, a plain log and lost responses.
type fakeSchedule struct {
	mu      sync.Mutex
	now     *schedulepb.State
	changed chan struct{}
	cut     bool
	plain   int // how many of the next Finish commands fail because the log must be plain
	lost    int // how many of the next Begin commands create a task, but return a timeout
	ended   []*schedulepb.Outcome
	// lags means that the open task was closed by an entry that this member has not applied yet.
	lags bool
}

func newFakeSchedule() *fakeSchedule {
	return &fakeSchedule{now: &schedulepb.State{}, changed: make(chan struct{})}
}

func (f *fakeSchedule) Now() *schedulepb.State   { f.mu.Lock(); defer f.mu.Unlock(); return f.now }
func (f *fakeSchedule) Changed() <-chan struct{} { f.mu.Lock(); defer f.mu.Unlock(); return f.changed }

func (f *fakeSchedule) change(do func(s *schedulepb.State)) {
	f.now = proto.CloneOf(f.now)
	do(f.now)
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeSchedule) set(do func(s *schedulepb.State)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.change(do)
}

func (f *fakeSchedule) Propose(ctx context.Context, c *schedulepb.Command) (any, error) {
	if ctx.Err() != nil { // like the real log
		return nil, ctx.Err()
	}
	for {
		f.mu.Lock()
		if !f.cut {
			break
		}
		f.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	defer f.mu.Unlock()
	open := f.now.Open
	switch a := c.Action.(type) {
	case *schedulepb.Command_Begin:
		if open != nil {
			return nil, schedule.ErrBusy
		}
		f.change(func(s *schedulepb.State) {
			s.TaskSequence++
			s.Open = proto.CloneOf(a.Begin.Task)
			s.Open.Sequence = s.TaskSequence
		})
		if f.lost > 0 {
			f.lost--
			return nil, errors.New("timed out")
		}
	case *schedulepb.Command_Progress:
		isOthers := open.GetIncarnation() != 0 && open.Incarnation != a.Progress.Incarnation
		if f.lags || open.GetSequence() != a.Progress.Task || isOthers {
			return nil, schedule.ErrNotOpen
		}
		f.change(func(s *schedulepb.State) {
			s.Open.Incarnation, s.Open.Phase = a.Progress.Incarnation, a.Progress.Phase
			s.Open.Reports++
		})
	case *schedulepb.Command_Finish:
		if f.plain != 0 {
			f.plain--
			return nil, schedule.ErrPlainLog
		}
		if open.GetSequence() != a.Finish.Task {
			return nil, schedule.ErrNotOpen
		}
		f.ended = append(f.ended, a.Finish.Outcome)
		f.change(func(s *schedulepb.State) { s.Open = nil })
	}
	return nil, nil
}

// outcomes returns the outcomes of all tasks so far.
func (f *fakeSchedule) outcomes() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for _, o := range f.ended {
		out = append(out, strings.TrimSuffix(ResultName(o.Result)+": "+o.Message, ": "))
	}
	return strings.Join(out, "; ")
}

// slowWorker works for an hour unless it is stopped, and records the time at which it was stopped.
type slowWorker struct {
	mu      sync.Mutex
	stopped time.Time
	runs    int
}

func (w *slowWorker) Run(ctx context.Context, _ *schedulepb.Task, report func(string, int64, int64)) (*schedulepb.Outcome, error) {
	w.mu.Lock()
	w.runs++
	w.mu.Unlock()
	report("working", 1, 2)
	select {
	case <-ctx.Done():
		w.mu.Lock()
		defer w.mu.Unlock()
		w.stopped = time.Now()
		return nil, ctx.Err()
	case <-time.After(time.Hour):
		return &schedulepb.Outcome{Bytes: 7}, nil
	}
}

func (w *slowWorker) stoppedAt() time.Time { w.mu.Lock(); defer w.mu.Unlock(); return w.stopped }

// newAgentWith returns the agent of member 1, which defragments with w. It is not started.
func newAgentWith(f *fakeSchedule, w *slowWorker) *Agent {
	return NewAgent(AgentConfig{
		Member: 1, Incarnation: 5, Schedule: f, Timing: DefaultTiming(time.Second), Logger: zap.NewNop(),
		Workers: map[schedulepb.Kind]Worker{schedulepb.Kind_DEFRAG: w},
	})
}

// withAgent runs a test with the agent of member 1 in virtual time.
func withAgent(t *testing.T, test func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent)) {
	virtual.Test(t, func(t *testing.T) {
		f, w := newFakeSchedule(), &slowWorker{}
		a := newAgentWith(f, w)
		a.Start()
		defer a.Close()
		test(t, f, w, a)
	})
}

func (f *fakeSchedule) begin(task *schedulepb.Task) {
	f.set(func(s *schedulepb.State) {
		s.TaskSequence++
		task.Sequence, task.Kind = s.TaskSequence, schedulepb.Kind_DEFRAG
		s.Open = task
	})
}

func expectOutcomes(t *testing.T, f *fakeSchedule, want string) {
	t.Helper()
	synctest.Wait()
	if got := f.outcomes(); got != want {
		t.Errorf("outcomes %q, want %q", got, want)
	}
}

// A member can find an open task while it still creates the parts that its workers use.
func TestAgentWaitsForItsStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFakeSchedule()
		f.begin(&schedulepb.Task{Member: 1})
		a := newAgentWith(f, &slowWorker{})
		const longerThanTheTask = 2 * time.Hour // in virtual time; slowWorker needs one hour
		time.Sleep(longerThanTheTask)
		expectOutcomes(t, f, "")
		a.Start()
		defer a.Close()
		time.Sleep(longerThanTheTask)
		expectOutcomes(t, f, "done")
	})
}

func TestAgentDoesItsTasksOnce(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, _ *Agent) {
		f.begin(&schedulepb.Task{Member: 2}) // a task of another member
		time.Sleep(2 * time.Hour)
		f.begin(&schedulepb.Task{Member: 1})
		time.Sleep(time.Hour + time.Second)
		expectOutcomes(t, f, "done")
		if w.runs != 1 || f.ended[0].Bytes != 7 || time.Duration(f.ended[0].Duration) != time.Hour {
			t.Errorf("%d runs, outcome %v", w.runs, f.ended[0])
		}
	})
}

// While the log must be plain, the schedule cannot record that a task has ended. The agent retries at long intervals until this succeeds.
func TestTaskEndsWithPlainLog(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, _ *slowWorker, _ *Agent) {
		f.plain = 10
		f.begin(&schedulepb.Task{Member: 1})
		time.Sleep(time.Hour + 9*DefaultTiming(time.Second).Report)
		expectOutcomes(t, f, "")
		time.Sleep(DefaultTiming(time.Second).Report + time.Second)
		expectOutcomes(t, f, "done")
	})
}

// A partitioned member stops its task well before the leader closes it, no matter how recent its last report was when the partition began.
func TestAgentStopsBeforeItsTaskIsClosed(t *testing.T) {
	timing := DefaultTiming(time.Second)
	for _, cutAfter := range []time.Duration{time.Second, timing.Report - time.Millisecond, timing.Report + time.Millisecond, 17 * time.Second} {
		withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, _ *Agent) {
			f.begin(&schedulepb.Task{Member: 1})
			time.Sleep(cutAfter)
			f.mu.Lock()
			f.cut = true
			lastReport := f.now.Open.Reports
			f.mu.Unlock()
			cut := time.Now()
			time.Sleep(timing.Abandon)
			if f.Now().Open.Reports != lastReport {
				t.Fatal("a report got through")
			}
			if after := w.stoppedAt().Sub(cut); w.stoppedAt().IsZero() || after > timing.Lease {
				t.Errorf("cut off after %v: stopped %v later, given up after %v", cutAfter, after, timing.Abandon)
			}
			// The leader closes the task, so the later report of the member has no effect.
			f.set(func(s *schedulepb.State) { s.Open = nil })
			f.mu.Lock()
			f.cut = false
			f.mu.Unlock()
			time.Sleep(time.Minute)
			expectOutcomes(t, f, "")
		})
	}
}

// A member that applies no entries never sees its first report. If it repeated the report forever, the others would
// keep the task open.
func TestAgentGivesUpItsFirstReport(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, _ *Agent) {
		f.set(func(*schedulepb.State) { f.cut = true })
		f.begin(&schedulepb.Task{Member: 1})
		time.Sleep(2 * DefaultTiming(time.Second).Abandon) // longer than the agent repeats its report
		f.set(func(*schedulepb.State) { f.cut = false })
		time.Sleep(time.Minute) // an agent that had not given up would start the worker meanwhile
		expectOutcomes(t, f, "interrupted: "+errSilenced.Error())
		if w.runs != 0 {
			t.Errorf("the worker has run %d times", w.runs)
		}
	})
}

func TestAgentStopsForAPause(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, _ *Agent) {
		f.begin(&schedulepb.Task{Member: 1})
		time.Sleep(time.Second)
		f.set(func(s *schedulepb.State) { s.Paused = &schedulepb.Pause{} })
		expectOutcomes(t, f, "cancelled: maintenance was paused")
	})
}

// Maintenance is paused before the agent has seen the new task.
func TestPauseBeforeTheTaskStarts(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, _ *Agent) {
		f.set(func(s *schedulepb.State) {
			s.TaskSequence++
			s.Open = &schedulepb.Task{Sequence: s.TaskSequence, Kind: schedulepb.Kind_DEFRAG, Member: 1}
			s.Paused = &schedulepb.Pause{Since: 7}
		})
		expectOutcomes(t, f, "cancelled: maintenance was paused")
	})
}

// A client may request a task during a pause. Only the next pause stops it.
func TestNextPauseStopsARequestedTask(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent) {
		pause := func(since int64) { f.set(func(s *schedulepb.State) { s.Paused = &schedulepb.Pause{Since: since} }) }
		pause(7)
		go a.Call(t.Context(), Asked{Kind: schedulepb.Kind_DEFRAG, View: ledCluster{}})
		time.Sleep(time.Minute)
		expectOutcomes(t, f, "")
		f.set(func(s *schedulepb.State) { s.Paused = nil })
		synctest.Wait()
		pause(8)
		expectOutcomes(t, f, "cancelled: maintenance was paused")
	})
}

// A task of a previous process is closed, and not executed again.
func TestAgentClosesInterruptedTask(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, _ *Agent) {
		f.begin(&schedulepb.Task{Member: 1, Incarnation: 4})
		expectOutcomes(t, f, "interrupted: the member restarted during the task")
		f.begin(&schedulepb.Task{Member: 1, Incarnation: 5, Call: 99})
		synctest.Wait()
		expectOutcomes(t, f, "interrupted: the member restarted during the task; "+
			"cancelled: the client that requested it is no longer waiting")
		if w.runs != 0 {
			t.Errorf("%d runs", w.runs)
		}
	})
}

func TestAgentReportsThatItStops(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, _ *slowWorker, a *Agent) {
		f.begin(&schedulepb.Task{Member: 1})
		time.Sleep(time.Second)
		a.Close()
		expectOutcomes(t, f, "interrupted: the member is stopping")
	})
}

// A call waits while another task is open. If the caller stops waiting after the call has started its own task, that task is cancelled.
func TestCallTakesItsTurn(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent) {
		f.begin(&schedulepb.Task{Member: 2})
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		if _, err := a.Call(ctx, defragIn(ledCluster{})); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("while another member is under maintenance: %v", err)
		}
		cancel()
		time.AfterFunc(time.Minute, func() { f.set(func(s *schedulepb.State) { s.Open = nil }) })
		start := time.Now()
		outcome, err := a.Call(context.Background(), defragIn(ledCluster{}))
		if err != nil || outcome.Bytes != 7 || time.Since(start) != time.Hour+time.Minute {
			t.Errorf("%v, %v after %v", outcome, err, time.Since(start))
		}
		synctest.Wait()
		ctx, cancel = context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if _, err := a.Call(ctx, defragIn(ledCluster{})); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a caller that goes away: %v", err)
		}
		synctest.Wait()
		if !strings.Contains(f.outcomes(), "done; cancelled") || f.Now().Open != nil {
			t.Errorf("outcomes: %s, open: %v", f.outcomes(), f.Now().Open)
		}
		free := time.Now().Add(time.Minute)
		start = time.Now()
		view := busyCluster{busy: func(context.Context) string {
			if time.Now().Before(free) {
				return "m2" // m2 is under maintenance without a task in the schedule
			}
			return ""
		}}
		outcome, err = a.Call(context.Background(), defragIn(view))
		if took := time.Since(start); err != nil || outcome.Bytes != 7 || took < time.Hour+time.Minute || took > time.Hour+2*time.Minute {
			t.Errorf("while a member is busy without a task: %v, %v after %v", outcome, err, took)
		}
		if _, err := a.Call(context.Background(), defragIn(leaderlessCluster{})); !errors.Is(err, ErrNoSchedule) {
			t.Errorf("without a leader: %v", err)
		}
	})
}

// The previous task of the member does not stop, so the agent cannot take the task of a call. When the leader closes that task, the call
// returns.
func TestCallThatIsNeverTaken(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, _ *slowWorker, a *Agent) {
		stubborn := WorkerFunc(func(context.Context, *schedulepb.Task, func(string, int64, int64)) (*schedulepb.Outcome, error) {
			time.Sleep(time.Hour)
			return nil, nil
		})
		go a.Call(t.Context(), Asked{Kind: schedulepb.Kind_DEFRAG, Work: stubborn, View: ledCluster{}})
		synctest.Wait()
		f.set(func(s *schedulepb.State) { s.Open = nil })
		returned := make(chan error, 1)
		go func() {
			_, err := a.Call(t.Context(), Asked{Kind: schedulepb.Kind_BACKUP, View: ledCluster{}})
			returned <- err
		}()
		synctest.Wait()
		if open := f.Now().Open; open.GetKind() != schedulepb.Kind_BACKUP || len(returned) > 0 {
			t.Fatalf("the open task is %v, and %d calls have returned", open, len(returned))
		}
		f.set(func(s *schedulepb.State) { s.Open = nil })
		synctest.Wait()
		if len(returned) != 1 || !errors.Is(<-returned, errTakenAway) {
			t.Error("the call did not return after its task was closed")
		}
	})
}

// The agent has seen the task of a call just before the leader closed it. Once the call has returned for this reason, the agent must not start
// its work. If the agent was faster, the call waits for the result.
func TestCallWithdrawnWhileItsTaskIsTaken(t *testing.T) {
	withAgent(t, func(t *testing.T, _ *fakeSchedule, _ *slowWorker, a *Agent) {
		c := &call{}
		task := &schedulepb.Task{Call: a.register(c), Incarnation: a.cfg.Incarnation}
		if !a.withdraw(c, task.Call) || a.caller(task) != nil {
			t.Error("the agent has taken the task of a call that has returned")
		}
		task.Call = a.register(c)
		if a.caller(task) != c || a.withdraw(c, task.Call) {
			t.Error("the call returned although the agent has taken its task")
		}
	})
}

// With GoesOn, the work continues when its caller stops waiting.
func TestDetachedWorkContinues(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		start := time.Now()
		_, err := a.Call(ctx, Asked{Kind: schedulepb.Kind_DEFRAG, Reason: "asked", View: ledCluster{}, GoesOn: true})
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 10*time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		time.Sleep(time.Hour)
		expectOutcomes(t, f, "done")
	})
}

// If the response to the proposal of a task is lost, the task still belongs to the call, and is executed only once.
func TestCallWhoseAnswerIsLost(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent) {
		f.lost = 1
		start := time.Now()
		outcome, err := a.Call(t.Context(), defragIn(ledCluster{}))
		if took := time.Since(start); err != nil || outcome.GetBytes() != 7 || took != time.Hour {
			t.Errorf("%v, %v after %v", outcome, err, took)
		}
		time.Sleep(time.Minute)
		if w.runs != 1 || f.outcomes() != "done" || f.Now().TaskSequence != 1 {
			t.Errorf("ran %d times, %d tasks: %s", w.runs, f.Now().TaskSequence, f.outcomes())
		}
	})
}

// A new phase is reported soon, and not only with the next regular report. The number of such reports is limited, so
// that a worker that changes phases quickly cannot fill the log.
func TestPhasesAreReportedPromptly(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent) {
		phases := map[string]int{}
		worker := WorkerFunc(func(ctx context.Context, _ *schedulepb.Task, report func(string, int64, int64)) (*schedulepb.Outcome, error) {
			for _, phase := range []string{"short", "shorter"} {
				report(phase, 0, 0)
				time.Sleep(promptGap / 4)
			}
			if n := f.Now().Open.Reports; n > 0 {
				t.Errorf("%d reports for the short phases of a task that has just begun", n)
			}
			for _, phase := range []string{"one", "two", "three"} {
				report(phase, 1, 2)
				report(phase, 2, 2)
				time.Sleep(promptGap)
				synctest.Wait()
				phases[f.Now().Open.Phase]++
			}
			began := f.Now().Open.Reports
			for i := range 1000 {
				report([]string{"to", "fro"}[i%2], 0, 0)
				time.Sleep(promptGap)
			}
			regular := int(1000 * promptGap / a.cfg.Timing.Report)
			if n := f.Now().Open.Reports - began; int(n) > promptReports+regular {
				t.Errorf("%d reports for a worker that alternates between two phases", n)
			}
			return nil, nil
		})
		asked := Asked{Kind: schedulepb.Kind_DEFRAG, Work: worker, View: ledCluster{}}
		if _, err := a.Call(t.Context(), asked); err != nil {
			t.Fatal(err)
		}
		if len(phases) != 3 || phases["one"] != 1 || phases["two"] != 1 || phases["three"] != 1 {
			t.Errorf("reported when they began: %v", phases)
		}
	})
}

// The gap counts from the last report. So phases that are shorter than the gap do not postpone the next report.
func TestShortPhasesPostponeNoReport(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, _ *slowWorker, a *Agent) {
		work := func(_ context.Context, _ *schedulepb.Task, progress func(string, int64, int64)) (
			*schedulepb.Outcome, error,
		) {
			for i := range 10 {
				progress([]string{"to", "fro"}[i%2], 0, 0)
				time.Sleep(promptGap / 4)
			}
			if n := f.Now().Open.Reports; n != 2 {
				t.Errorf("%d reports within two and a half gaps", n)
			}
			return nil, nil
		}
		asked := Asked{Kind: schedulepb.Kind_DEFRAG, Work: WorkerFunc(work), View: ledCluster{}}
		if _, err := a.Call(t.Context(), asked); err != nil {
			t.Fatal(err)
		}
	})
}

// When a run is cancelled, its open task is stopped.
func TestRunIsCancelled(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent) {
		f.set(func(s *schedulepb.State) {
			s.Runs = []*schedulepb.Run{{Id: 3}}
			s.TaskSequence++
			s.Open = &schedulepb.Task{Sequence: s.TaskSequence, Kind: schedulepb.Kind_DEFRAG, Member: 1, Run: 3}
		})
		time.Sleep(time.Minute)
		if f.outcomes() != "" {
			t.Fatalf("the task ended too early: %s", f.outcomes())
		}
		f.set(func(s *schedulepb.State) { s.Runs[0].State = schedulepb.Run_CANCELLED })
		synctest.Wait()
		if got := f.outcomes(); got != "cancelled: "+errRunCancelled.Error() {
			t.Errorf("the task ended as %q", got)
		}
	})
}

// The applier of a member stalls while a call opens a task. When the member sees the task, the leader has closed it.
func TestCallDoesNotStartATaskThatWasClosedDuringAStall(t *testing.T) {
	withAgent(t, func(t *testing.T, f *fakeSchedule, w *slowWorker, a *Agent) {
		f.set(func(*schedulepb.State) { f.cut, f.lags = true, true })
		time.AfterFunc(2*time.Minute, func() { f.set(func(*schedulepb.State) { f.cut = false }) })
		_, err := a.Call(t.Context(), Asked{Kind: schedulepb.Kind_DEFRAG, View: ledCluster{}})
		if !errors.Is(err, errTakenAway) || w.runs != 0 {
			t.Errorf("the work has started %d times, and the call returns %v; want %v", w.runs, err, errTakenAway)
		}
	})
}
