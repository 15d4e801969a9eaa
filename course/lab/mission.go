package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// GoalState is what a view shows of a goal. It is as old as the last check of the cluster.
type GoalState struct {
	Text    string `json:"text"`
	Reached bool   `json:"reached,omitempty"`
	// Lost is set if the cluster no longer has the data that the goal needs.
	Lost bool `json:"lost,omitempty"`
	// Why says why the goal is not reached. It may be "".
	Why string `json:"why,omitempty"`
}

// GoalList formats goals for a terminal.
func GoalList(goals []GoalState) (text string) {
	for _, g := range goals {
		switch {
		case g.Reached:
			text += "[x] " + g.Text + "\n"
		case g.Lost:
			text += "[!] " + g.Text + "\n    The data for this goal is gone. Restore a copy, or start the mission again.\n"
		default:
			text += "[ ] " + g.Text + "\n"
			if g.Why != "" {
				text += "    " + g.Why + "\n"
			}
		}
	}
	return text
}

// goals returns the goals of a Rescue step. If it names none, its conditions are a single goal.
func (s *Step) goals() []Goal {
	if len(s.Goals) == 0 {
		return []Goal{{Text: "The cluster is well.", Well: s.Well}}
	}
	return s.Goals
}

// Watch is for missions. It checks the cluster regularly, and completes the Rescue step once the cluster is well. For
// all other labs, it returns at once.
func (s *Session) Watch(ctx context.Context) {
	for s.lab.Mission() && ctx.Err() == nil && s.State().Step == 0 {
		_ = s.Run(ctx)                        // returns ErrSick until the cluster is healthy
		_ = routine.Sleep(ctx, checkInterval) // the loop checks ctx
	}
}

// reviewGoals updates the state of each goal, and reports whether all are reached.
func (s *Session) reviewGoals(ctx context.Context, step *Step) bool {
	holds := func(c Condition) bool { return s.obstacle(ctx, c) == "" }
	all := true
	for i, goal := range step.goals() {
		state := GoalState{Text: goal.Text}
		for _, c := range goal.Well {
			if state.Why = s.obstacle(ctx, c); state.Why != "" {
				break
			}
		}
		state.Reached = state.Why == ""
		state.Lost = !state.Reached && slices.ContainsFunc(goal.Lost, holds)
		if ctx.Err() != nil {
			return false
		}
		if all = all && state.Reached; state != s.mu.goals[i] { // only the holder of the turn writes the goals
			s.change(func() { s.mu.goals[i] = state })
		}
	}
	return all
}

// obstacle returns a sentence that says why a condition does not hold, or "" if it holds.
func (s *Session) obstacle(ctx context.Context, c Condition) string {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout) // a sick cluster may not answer
	defer cancel()
	holds, seen, err := s.examine(ctx, c)
	switch {
	case err != nil:
		return cmp.Or(c.Else, "The cluster does not show whether this is true.")
	case holds:
		return ""
	}
	return cmp.Or(c.Else, seen)
}

// check completes a Rescue step if the cluster is well. Otherwise, it returns ErrSick.
func (s *Session) check(ctx context.Context, index int) error {
	step := &s.lab.Steps[index]
	// The learner may undo one goal while the next one is checked, so all of them have to hold twice.
	for range 2 {
		if well := s.reviewGoals(ctx, step); ctx.Err() != nil {
			return ctx.Err()
		} else if !well {
			return ErrSick
		}
	}
	result := "The cluster is well again.\n\n" + step.Question.Why + "\n\nA quick way to repair it:" + s.solution(step)
	s.change(func() { s.mu.steps[index].result = result; s.advance(index) })
	return nil
}

// solution returns the commands of a Rescue step as text.
func (s *Session) solution(step *Step) (text string) {
	for _, a := range step.Actions {
		if a.Command != "" {
			command := s.Expand(a.Command)
			if verb, _, _ := strings.Cut(command, " "); IsVerb(verb) {
				command = "member " + command // in the shell of a mission, these commands begin with "member"
			}
			text += "\n\n`" + command + "`"
		} else if _, known := s.noted(a.Note); !known {
			text += fmt.Sprintf("\n\n`$%s` is the %s of `%s`", a.Note, a.Value.Field, a.Value.Command)
		}
	}
	return text
}

// solve repairs the cluster with the commands of a Rescue step, and waits until the cluster is well. A command may fail
// because the learner has already run it, so only the goals decide. If they are not reached, the error wraps ErrSick.
func (s *Session) solve(ctx context.Context, index int) error {
	step, failures := &s.lab.Steps[index], ""
	for _, a := range step.Actions {
		if err := s.check(ctx, index); !errors.Is(err, ErrSick) {
			return err
		}
		if err := s.repair(ctx, a); err != nil {
			failures += "\n\n" + err.Error()
		}
	}
	for checks := 1; ; checks++ {
		if err := s.check(ctx, index); !errors.Is(err, ErrSick) {
			return err
		}
		isLost := slices.ContainsFunc(s.State().Goals, func(g GoalState) bool { return g.Lost })
		if isLost || checks == checksAfterRepair {
			return fmt.Errorf("%w, because your changes need another repair than the usual one. Repair it yourself, "+
				"or start the mission again.%s\n\nThe usual repair is:%s", ErrSick, failures, s.solution(step))
		}
		if routine.Sleep(ctx, checkInterval) != nil {
			return ctx.Err()
		}
	}
}

// repair runs one command of a solution, or takes its note. The error is a sentence for the learner.
func (s *Session) repair(ctx context.Context, a Action) error {
	if a.Command == "" {
		value, err := s.measure(ctx, a.Value)
		if err != nil {
			return fmt.Errorf("`%s` shows no %s", a.Value.Command, a.Value.Field)
		}
		s.change(func() { s.mu.notes[a.Note] = value })
		return nil
	}
	line := s.Expand(a.Command)
	if printed, err := s.cluster.Run(ctx, line); err != nil && !a.Fails {
		return fmt.Errorf("`%s` has failed: %s", line, cmp.Or(lastLine(printed), err.Error()))
	}
	return nil
}

const (
	// checkInterval is the interval at which a Rescue step is checked.
	checkInterval = time.Second
	// checkTimeout limits the time to check one condition of a Rescue step.
	checkTimeout = 5 * time.Second
	// checksAfterRepair is how often the goals are checked after the solution, before it counts as failed.
	checksAfterRepair = 20
)
