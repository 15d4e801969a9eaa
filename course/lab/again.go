package lab

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A learner whose own commands have disturbed a question can repeat it. The program that owns the cluster then starts a
// new one with a new session, and calls Replay.

// Repeat is the point at which a new session continues an earlier one.
type Repeat struct {
	// Step is the index of the question that the learner has answered last, or 0 if there is none.
	Step  int   `json:"step"`
	Score Score `json:"score"`
}

// ownCommands is for a learner who has run a command that the lab did not ask for, other than a read.
const ownCommands = "You have run commands of your own, so your cluster may differ from an untouched one. "

// ownCommandsLocked returns ownCommands if it applies, and no step shows it yet. Otherwise, it returns "".
func (s *Session) ownCommandsLocked() string {
	shows := func(p progress) bool { return strings.Contains(p.result+p.verdict, strings.TrimSpace(ownCommands)) }
	if !s.mu.authorship.strayed() || slices.ContainsFunc(s.mu.steps, shows) {
		return ""
	}
	return ownCommands
}

// Replay takes a new session to a step. It runs the lab's commands before this step, and omits the questions.
func (s *Session) Replay(ctx context.Context, to Repeat) error {
	if s.lab.Mission() || to.Step < 0 || to.Step >= len(s.lab.Steps) {
		return fmt.Errorf("this lab has no step %d to repeat", to.Step+1)
	}
	for index := s.State().Step; index < to.Step; index = s.State().Step {
		if kind := s.lab.Steps[index].Kind; kind != Do && kind != See {
			s.change(func() { s.advance(index) })
		} else if err := s.RunStep(ctx); err != nil {
			return fmt.Errorf("repeating step %d: %w", index+1, err)
		}
	}
	s.change(func() {
		s.mu.score = to.Score
		s.mu.asked = to.Step
	})
	return nil
}
