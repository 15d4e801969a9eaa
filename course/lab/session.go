package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
)

// Cluster is the cluster that a lab runs on. Its methods may be called concurrently.
type Cluster interface {
	// Run runs one command line, blocks until it ends, and returns its output. It returns an error if the command
	// failed.
	Run(ctx context.Context, line string) (printed string, err error)
	// Variable returns the value of a variable such as url1, peer1 or id1, or "" if there is no such variable.
	Variable(name string) string
}

// Session is a lab in progress. Its methods may be called concurrently; only one action runs at a time.
type Session struct {
	// Source returns the source code of a function named in the lab, or "" if it is not available. If Source is nil, no
	// source code is shown.
	Source func(File) string
	// Virtual is set if the cluster runs in virtual time.
	Virtual bool
	// Prove is for a cluster that nobody else uses. It makes the session fail if the cluster contradicts an answer.
	Prove bool
	// Label is the place of the lab in the course, such as "2.1", or "" if it has none.
	Label string

	lab     *Lab
	number  int
	cluster Cluster
	// turn is a lock that an action holds while it is in progress. Sending a value acquires the lock, and receiving one
	// releases it. An action acquires turn before mu.
	turn chan struct{}

	mu struct {
		sync.Mutex
		current int // index of the current step; len(steps) once the lab is finished
		steps   []progress
		notes   map[string]string
		// predicted is the answer to the last Predict step, and prediction is its question, until it has been judged.
		predicted  string
		prediction Question
		asked      int // index of the question that was answered last
		goals      []GoalState
		score      Score
		hints      int // number of revealed hints
		authorship authorship
		changed    chan struct{} // closed and replaced with every change
	}
}

// progress is the progress of one step.
type progress struct {
	ran    int // number of completed actions, including notes
	parts  int // number of commands that the learner has typed of the next action, if it joins several
	done   bool
	result string
	// verdict compares the prediction with the effect of the step.
	verdict string
	// disturbed is set if the learner's own commands may contradict the verdict or the result.
	disturbed bool
}

// Score counts the answers and the skipped questions.
type Score struct{ Answers, Skipped int }

// NewSession starts a lab. number is its number in the list, or 0 for a lab from another file. If etcd is set, the
// members run etcd, and steps that need Upkeep are omitted.
func NewSession(l *Lab, number int, cluster Cluster, etcd bool) *Session {
	shown := *l
	shown.Steps = slices.DeleteFunc(slices.Clone(l.Steps), func(s Step) bool { return etcd && s.OnlyUpkeep })
	s := &Session{lab: &shown, number: number, cluster: cluster, turn: make(chan struct{}, 1)}
	s.mu.steps = make([]progress, len(shown.Steps))
	s.mu.notes = map[string]string{}
	if shown.Mission() {
		for _, goal := range shown.Steps[0].goals() {
			s.mu.goals = append(s.mu.goals, GoalState{Text: goal.Text})
		}
	}
	s.mu.authorship.extra = map[int64]bool{}
	s.mu.changed = make(chan struct{})
	return s
}

// Errors for actions that the current step does not allow.
var (
	ErrFinished = errors.New("the lab is finished")
	ErrQuestion = errors.New("this step needs an answer")
	ErrNoAnswer = errors.New("this step has no question")
	ErrFirst    = errors.New("this is the first step")
	ErrChoice   = errors.New("invalid answer")
	ErrSick     = errors.New("the cluster is not well yet")
)

// Changed returns a channel that is closed at the next change of the State.
func (s *Session) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.changed
}

// change calls f with the lock held, and notifies all views.
func (s *Session) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
}

// begin waits until no other action is in progress, and returns the current step. If there is no error, the caller must
// call end.
func (s *Session) begin(ctx context.Context) (index int, done bool, err error) {
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return 0, false, ctx.Err()
	}
	s.openLedger(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.current == len(s.lab.Steps) {
		<-s.turn
		return 0, false, ErrFinished
	}
	return s.mu.current, s.mu.steps[s.mu.current].done, nil
}

func (s *Session) end() { <-s.turn }

// Run continues the lab. It runs the next command, or all commands of a step with AtOnce. If the step has no commands
// left, it moves on to the next step. If a command does not behave as the lab says, the next call runs it again.
func (s *Session) Run(ctx context.Context) error {
	index, done, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer s.end()
	step := &s.lab.Steps[index]
	switch {
	case done || step.Kind == Read:
		s.change(func() { s.advance(index) })
		return nil
	case step.Kind == Predict || step.Kind == Answer:
		return ErrQuestion
	case step.Kind == Rescue:
		return s.check(ctx, index)
	}
	for {
		if done, err := s.runCommand(ctx, index); done || err != nil || !step.AtOnce {
			return err
		}
	}
}

// RunStep calls Run until the step is finished or a command does not behave as the lab says.
func (s *Session) RunStep(ctx context.Context) error {
	for begun := s.State().Step; ; {
		if err := s.Run(ctx); err != nil || s.State().Step != begun {
			return err
		}
	}
}

// advance marks a step as done and moves on to the next one. The caller holds the lock.
func (s *Session) advance(index int) {
	s.mu.steps[index].done = true
	s.mu.current = index + 1
}

// runCommand runs the next command of a step, unless the learner has already done so. It reports whether the step is
// finished.
func (s *Session) runCommand(ctx context.Context, index int) (done bool, err error) {
	return s.nextCommand(ctx, index, func(a Action, line string) error {
		s.print(index, "$ "+line+"\n")
		if s.hasEffect(ctx, a, line) {
			s.print(index, doneByLearner)
			return nil
		}
		s.mu.Lock()
		parts := s.mu.steps[index].parts
		s.mu.Unlock()
		if parts > 0 {
			line = strings.Join(Commands(line)[parts:], " && ")
		}
		printed, err := s.runOwn(ctx, line)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if printed != "" {
			s.print(index, strings.TrimSuffix(printed, "\n")+"\n")
		}
		if (err != nil) != a.Fails {
			s.blameOwnCommands(index)
			return &UnexpectedError{Command: line, Err: err}
		}
		return nil
	})
}

// blameOwnCommands is for a command of a step that has not behaved as the lab says. If the learner's own commands may
// be the cause, it says so, and the views offer a clean cluster.
func (s *Session) blameOwnCommands(index int) {
	s.change(func() {
		if p := &s.mu.steps[index]; s.mu.authorship.strayed() {
			p.result += "(Your own commands may be the cause: an untouched cluster behaves differently.)\n"
			p.disturbed = true
		}
	})
}

// print appends a text to the result of a step.
func (s *Session) print(index int, text string) {
	s.change(func() { s.mu.steps[index].result += text })
}

// nextCommand completes the next command of a step by calling do, and stores the notes that are listed directly before
// and after it. It reports whether the step is finished.
func (s *Session) nextCommand(ctx context.Context, index int, do func(a Action, line string) error) (bool, error) {
	actions := s.lab.Steps[index].Actions
	s.mu.Lock()
	next := s.mu.steps[index].ran
	s.mu.Unlock()
	ranOne := false
	for ; next < len(actions); next++ {
		a := actions[next]
		if a.Command != "" && ranOne {
			break
		}
		if a.Command == "" {
			value, err := s.measure(ctx, a.Value)
			if err != nil {
				return false, err
			}
			s.change(func() { s.mu.notes[a.Note] = value; s.mu.steps[index].ran = next + 1 })
			continue
		}
		if err := do(a, s.Expand(a.Command)); err != nil {
			return false, err
		}
		ranOne = true
		s.change(func() { s.mu.steps[index].ran, s.mu.steps[index].parts = next+1, 0 })
	}
	if next < len(actions) {
		return false, nil
	}
	err := s.complete(ctx, index)
	return err == nil, err
}

// complete ends a step with commands. After the last of several such steps, it judges the prediction before them.
func (s *Session) complete(ctx context.Context, index int) error {
	verdict := ""
	if step := index + 1; step == len(s.lab.Steps) || s.lab.Steps[step].Kind != Do && s.lab.Steps[step].Kind != See {
		var err error
		if verdict, err = s.verdict(ctx); err != nil && s.Prove {
			return err
		}
	}
	s.change(func() {
		p := &s.mu.steps[index]
		p.disturbed = verdict != "" && s.mu.authorship.strayed()
		if p.disturbed {
			verdict = s.ownCommandsLocked() + verdict
		}
		p.verdict = verdict
		s.advance(index)
	})
	return nil
}

const memberHelp = `member status                        the members and their roles
member restart 2                     also start, stop, kill, pause and resume
member start 2 --rebuild-from-peers  starts member 2 with a further flag
member wipe 2                        deletes the data of a stopped member
member add, member remove 2          changes the membership
member defrag 2                      shrinks its file; also compact and disarm
member wait 1h                       lets time pass
member goals                         shows which goals are reached
member hint                          shows the next hint
member solve                         repairs the cluster, and explains how
`

// Command runs a command that the learner has typed, and returns its output. The commands of the cluster may begin
// with "member".
func (s *Session) Command(ctx context.Context, line string) (printed string, err error) {
	line = strings.TrimSpace(line)
	command, ofMember := strings.CutPrefix(line, "member")
	word, _, _ := strings.Cut(strings.TrimSpace(command), " ")
	switch {
	case isBare(strings.Fields(line)):
		command = line
	case ofMember && (word == "" || word == "help"):
		return memberHelp, nil
	case word == "goals" && s.lab.Mission():
		return GoalList(s.State().Goals), nil
	case word == "hint":
		return s.hint(), nil
	case word == "code":
		return s.code(strings.TrimPrefix(strings.TrimSpace(command), word))
	case ofMember && word == "solve":
		return "", s.Skip(ctx)
	case s.lab.Mission() && slices.Contains(vocabulary.OfLabs(), shell.FirstWord(word)): // checked below
	case ofMember && !InMission(word):
		return "", fmt.Errorf("unknown command %q; type member help", "member "+word)
	case !ofMember && s.lab.Mission() && !slices.Contains(Programs, word):
		return "", fmt.Errorf("unknown command %q; type upkeepctl help, or member help", word)
	case !ofMember && !IsCommand(line):
		return "", fmt.Errorf("unknown command %q", word)
	}
	command = s.Expand(strings.TrimSpace(command))
	if s.lab.Mission() {
		commands, _, _ := shell.Outline(command) // Run reports a syntax error
		for _, words := range commands {
			if err := vocabulary.CheckInMission(words); err != nil && !shell.CutsText(words) {
				return "", err
			}
		}
	}
	return s.cluster.Run(ctx, command)
}

// UnexpectedError reports that a command did not behave as the lab says. Err is the error of a command that should have
// succeeded. It is nil if the command succeeded but should have failed.
type UnexpectedError struct {
	Command string
	Err     error
}

func (e *UnexpectedError) Error() string {
	if e.Err == nil {
		return "the command succeeded, but the lab expects it to fail"
	}
	return fmt.Sprintf("the command failed, but the lab expects it to succeed (%v)", e.Err)
}

func (e *UnexpectedError) Unwrap() error { return e.Err }

// Expand replaces variables such as $url1 and notes by their values. Variables without a value stay as they are.
func (s *Session) Expand(line string) string {
	return variable.ReplaceAllStringFunc(line, func(name string) string {
		if value := s.cluster.Variable(name[1:]); value != "" {
			return value
		}
		if value, ok := s.noted(name[1:]); ok {
			return value
		}
		return name
	})
}

func (s *Session) noted(name string) (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok := s.mu.notes[name]
	return value, ok
}

// Next returns the command that Run would run next, or "" if there is none.
func (s *Session) Next() string {
	s.mu.Lock()
	index := s.mu.current
	next := ""
	if index < len(s.lab.Steps) && !s.mu.steps[index].done {
		for _, a := range s.lab.Steps[index].Actions[s.mu.steps[index].ran:] {
			if a.Command != "" && s.lab.Steps[index].Kind != Rescue {
				next = a.Command
				break
			}
		}
	}
	s.mu.Unlock()
	return s.Expand(next)
}

// Back returns to the previous step. Its commands are not undone, but a question can be answered again.
func (s *Session) Back(ctx context.Context) error {
	index, _, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer s.end()
	if index == 0 {
		return ErrFirst
	}
	s.change(func() { s.mu.current = index - 1 })
	return nil
}

// Skip completes the current step: it runs the remaining commands, or answers the question.
func (s *Session) Skip(ctx context.Context) error {
	index, done, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer s.end()
	step := &s.lab.Steps[index]
	if !done && step.Kind == Rescue {
		s.change(func() { s.mu.score.Skipped++ })
		return s.solve(ctx, index)
	}
	if !done && (step.Kind == Do || step.Kind == See) {
		return s.runRemaining(ctx, index)
	}
	result := ""
	if !done && step.Kind == Answer {
		right, err := s.right(ctx, step.Question)
		if err != nil {
			return err
		}
		result = fmt.Sprintf("The answer is: %s\n\n%s", right, step.Question.Why)
	}
	s.change(func() {
		if result != "" {
			s.mu.steps[index].result = result
			s.mu.score.Skipped++
		}
		s.advance(index)
	})
	return nil
}

// runRemaining runs the remaining commands of a step, and completes it. The learner's own changes can make a command or
// a note fail. The following ones still run, because the next steps rely on them.
func (s *Session) runRemaining(ctx context.Context, index int) error {
	for {
		done, err := s.runCommand(ctx, index)
		switch {
		case done || (err != nil && ctx.Err() != nil):
			return err
		case err != nil && !s.passOver(index):
			return err
		}
	}
}

// passOver omits the next action of a step, and reports whether there was one.
func (s *Session) passOver(index int) (found bool) {
	s.change(func() {
		p := &s.mu.steps[index]
		found = p.ran < len(s.lab.Steps[index].Actions)
		if found {
			p.ran++
			p.parts = 0
		}
	})
	return found
}

// Score returns the score so far.
func (s *Session) Score() Score {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.score
}
