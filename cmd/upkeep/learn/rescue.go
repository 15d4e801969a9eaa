package learn

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// patience is how long the cluster may take to become healthy after the learner has left the shell.
const patience = 5 * time.Second

// rescue plays a mission: it describes the problem, and runs a shell in which the learner repairs the cluster. When the
// learner has left the shell, rescue reports whether the cluster is healthy.
func (t *terminal) rescue(ctx context.Context) (well bool, err error) {
	t.step = -1
	t.show(t.session.State())
	_ = t.session.Run(ctx) // checks the goals, and returns ErrSick
	goals := t.session.State().Goals
	t.say("\n%s\n%s", lab.GoalList(goals), t.style.prose("This is a real shell on your machine, with `upkeepctl` "+
		"and `etcdctl`. Words of the labs work here, too, such as `status`, `get`, `$rev` and `start 1`. "+
		"Type `help` for more, `hint` for a hint, and `quit` to leave.", ""))

	var views sync.WaitGroup
	defer views.Wait()
	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	inShell, leave := context.WithCancel(ctx)
	views.Go(func() { t.session.Watch(watching) })
	views.Go(func() { t.followGoals(inShell, goals) })
	err = t.shell(ctx)
	if leave(); err != nil {
		return false, err
	}
	// The last check begins after the deadline, however long the earlier ones take.
	deadline := time.Now().Add(patience)
	for time.Now().Before(deadline) && !t.session.State().Finished && routine.Sleep(ctx, patience/20) == nil {
	}
	if _ = t.session.Run(ctx); !t.session.State().Finished {
		t.say("%s\n%s", lab.GoalList(t.session.State().Goals), t.style.prose("The cluster is still not well. Start the "+
			"mission again to try once more, or type `member solve` there to see a solution.", ""))
		return false, ctx.Err()
	}
	t.show(t.session.State())
	return true, nil
}

// followGoals prints each goal whose state changes, until the mission or ctx ends.
func (t *terminal) followGoals(ctx context.Context, shown []lab.GoalState) {
	for ctx.Err() == nil {
		changed, state := t.session.Changed(), t.session.State()
		if state.Finished {
			t.say("\n%s", t.style.bold("The cluster is well again. Type exit to read what happened."))
			return
		}
		isOld := func(g lab.GoalState) bool { // a new reason alone would interrupt the learner too often
			return slices.ContainsFunc(shown, func(old lab.GoalState) bool { old.Why = g.Why; return old == g })
		}
		if news := slices.DeleteFunc(slices.Clone(state.Goals), isOld); len(news) > 0 {
			fmt.Fprint(t.out, "\n", lab.GoalList(news))
		}
		shown = state.Goals
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
