package learn

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestCuriousStudent plays each lab with other commands of the course typed in between. Whatever they do to the
// cluster, the lab calls only the answers right that TestLabsHold proves, and can be finished.
func TestCuriousStudent(t *testing.T) {
	longrun.Only(t)
	ctl := proc.Build(t, "upkeepctl")
	t.Setenv("TMPDIR", t.TempDir())
	seed := uint64(1)
	if longrun.Asked(t) {
		seed = rand.Uint64()
	}
	var all []*lab.Lab
	var course []string
	for _, name := range lessons.Names() {
		l, err := lessons.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		if !l.Mission() {
			all, course = append(all, l.Lab), append(course, quickCommands(l.Lab)...)
		}
	}
	run, wait := severalAtOnce()
	defer wait()
	for i, l := range all {
		run(func() {
			err := withLab(t, l, ctl, func(ctx context.Context, c *cluster) error {
				s := student{impatient{c}, l, rand.New(rand.NewPCG(seed, uint64(i))), course}
				return s.play(ctx)
			})
			if err != nil {
				t.Errorf("seed %d, %s: %v", seed, l.Title, err)
			}
		})
	}
}

var slowCommand = regexp.MustCompile(`watch|retry|for |500KB`)

func quickCommands(l *lab.Lab) (lines []string) {
	for _, step := range l.Steps {
		for _, a := range step.Actions {
			if a.Command != "" && !slowCommand.MatchString(a.Command) {
				lines = append(lines, a.Command)
			}
		}
	}
	return lines
}

// impatient interrupts commands that hang, as a student would. The answers must not depend on this, either.
type impatient struct{ *cluster }

func (c impatient) Run(ctx context.Context, line string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return c.cluster.Run(ctx, line)
}

type student struct {
	cluster impatient
	lab     *lab.Lab
	random  *rand.Rand
	course  []string // the commands of all labs
}

func (s student) play(ctx context.Context) error {
	session := lab.NewSession(s.lab, 0, s.cluster, false)
	var verdicts []bool // whether each prediction was right
	for state := session.State(); !state.Finished; state = session.State() {
		// Half of the experiments are from this lab, because those are the most likely to spoil a question.
		lines := quickCommands(s.lab)
		if len(lines) == 0 || s.random.IntN(2) == 0 {
			lines = s.course
		}
		line := session.Expand(lines[s.random.IntN(len(lines))])
		_ = session.Typed(ctx, line, func() error { _, err := s.cluster.Run(ctx, line); return err }) // may fail
		if state = session.State(); state.Finished {
			break
		}
		var err error
		switch step := s.lab.Steps[state.Step]; step.Kind {
		case lab.Predict:
			choice := step.Question.Choices[s.random.IntN(len(step.Question.Choices))].Text
			verdicts = append(verdicts, choice == step.Question.Answer)
			_, err = session.Answer(ctx, choice)
		case lab.Answer:
			err = answerAll(ctx, session, step.Question)
		default:
			err = session.Skip(ctx)
		}
		if err != nil {
			return fmt.Errorf("step %d, after %s: %w", state.Step+1, line, err)
		}
	}
	predictions := -1
	for i, step := range session.State().Steps {
		if step.Kind == lab.Predict {
			predictions++
		} else if step.Verdict != "" && strings.HasSuffix(step.Verdict, "That is right.") != verdicts[predictions] {
			return fmt.Errorf("step %d has the false verdict %q", i+1, step.Verdict)
		}
	}
	return nil
}

// answerAll gives all wrong answers, and then the right one.
func answerAll(ctx context.Context, session *lab.Session, q lab.Question) error {
	truth := q.Answer + q.Right.Literal
	if truth == "" {
		return fmt.Errorf("the answer depends on the cluster; write it into the lab: %s", q.Why)
	}
	var answers []string
	for _, c := range q.Choices {
		answers = append(answers, c.Text)
	}
	for n := 0; len(q.Choices) == 0 && n < 30; n++ {
		answers = append(answers, strconv.Itoa(n))
	}
	for _, answer := range append(slices.DeleteFunc(answers, func(a string) bool { return a == truth }), truth) {
		if right, err := session.Answer(ctx, answer); err != nil || right != (answer == truth) {
			return fmt.Errorf("%q is called right: %v, although the answer is %q: %v", answer, right, truth, err)
		}
	}
	return nil
}
