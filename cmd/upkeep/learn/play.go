package learn

import (
	"context"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/course/lab"
)

// play runs the whole lab without a learner. It returns an error if the cluster does not behave as the lab expects. If
// beforeAnswer is not nil, play calls it with the solution before it answers a question.
func (t *terminal) play(ctx context.Context, beforeAnswer func(step lab.StepState, solution string) error) error {
	t.step, t.session.Prove = -1, true
	for {
		state := t.session.State()
		t.show(state)
		if state.Finished {
			return nil
		}
		step := state.Steps[state.Step]
		var err error
		switch step.Kind {
		case lab.Rescue:
			if err = t.session.Run(ctx); err == nil {
				err = errors.New("the cluster is well although nobody has repaired it")
			} else if errors.Is(err, lab.ErrSick) {
				err = t.session.Skip(ctx)
			}
		case lab.Predict:
			_, err = t.session.Answer(ctx, step.Choices[0])
		case lab.Answer:
			var solution string
			solution, err = t.session.Solution(ctx)
			if err == nil && beforeAnswer != nil {
				err = beforeAnswer(step, solution)
			}
			if err == nil {
				_, err = t.session.Answer(ctx, solution)
			}
		default:
			err = t.session.Run(ctx)
		}
		if err != nil {
			t.show(t.session.State())
			return fmt.Errorf("step %d: %w", state.Step+1, err)
		}
	}
}

// conclude prints the conclusion of the lab, and the source files that implement the behavior shown.
func (t *terminal) conclude(state lab.State) {
	if state.Conclusion != "" {
		t.say("\n%s", t.style.prose(state.Conclusion, ""))
	}
	for _, etcd := range []bool{false, true} {
		where := "In the source of Upkeep:"
		if etcd {
			where = "In the source of etcd:"
		}
		said := false
		for i, f := range state.Files {
			if f.Etcd != etcd {
				continue
			}
			if !said {
				t.say("\n%s", t.style.bold(where))
				said = true
			}
			t.say(" %d %s\n   %s", i+1, nameOf(f), t.style.prose(f.Does, "   "))
		}
	}
}
