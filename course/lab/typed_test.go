package lab

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// TestTyped types lines at a step with one command, on a cluster that cannot show effects.
func TestTyped(t *testing.T) {
	const works, fails, interrupted = 0, 1, 2
	for _, c := range []struct {
		wanted, typed string
		end           int
		counts        bool
	}{
		{"$ upkeepctl get k", "/opt/bin/upkeepctl get k", works, true},
		{"$ upkeepctl get k --rev=2 -w fields", "ETCDCTL_API=3 etcdctl --write-out=json get --rev 2 'k'", works, true},
		{"$ upkeepctl get k --rev=2", "etcdctl get k --rev=3", works, false},
		{"$ upkeepctl get k -w fields", "etcdctl get k", works, false},
		{"$ retry 60 upkeepctl get k --endpoints=$url1", "etcdctl get k --endpoints one", works, true},
		{"$ upkeepctl defrag --endpoints=$url1", "etcdctl defrag", works, true},
		{"$ upkeepctl defrag --endpoints=two", "etcdctl defrag", works, false},
		{"$ upkeepctl get k", "etcdctl get k", fails, false},
		{"! upkeepctl get k --command-timeout=1s", "etcdctl get k", fails, true},
		{"! upkeepctl get k", "etcdctl get k", works, false},
		{"! upkeepctl get k", "etcdctl get k", interrupted, false},
		{"$ await v upkeepctl watch k", "etcdctl watch k", interrupted, true},
		{"$ await v upkeepctl watch k", "etcdctl watch k", fails, false},
		{"$ timeout 1 upkeepctl watch k", "timeout 1 etcdctl watch k", fails, true},
		{"$ write 1 k && status", "write 1 k", works, false},
		{"$ write 1 k && status", "write 1 k\nstatus", works, true},
		{"$ status\n$ status", "status", works, false},
		{"$ write 1 k\n$ status", "write 1 k && status", works, true},
	} {
		s, f := begin(t, "# T\n## Do\n"+c.wanted+"\n## Answer\nx\nanswer: 1\nelse: x\nwhy: x\n")
		ctx, interrupt := context.WithCancel(t.Context())
		want := []error{nil, errors.New("failed"), context.Canceled}[c.end]
		for line := range strings.SplitSeq(c.typed, "\n") {
			if err := s.Typed(ctx, line, func() error {
				if c.end == interrupted {
					interrupt()
				}
				return want
			}); err != want {
				t.Errorf("%+v: the error is %v", c, err)
			}
		}
		interrupt()
		if step := s.State().Step; (step == 1) != c.counts || len(f.ran) > 0 {
			t.Errorf("%+v: at step %d, and the lab has run %q", c, step, f.ran)
		}
	}
}

func TestHints(t *testing.T) {
	s, _ := begin(t, mission+"hint: Look\n  closely.\nhint: Put.\n")
	for i, want := range []string{"Hint 1 of 2: Look closely.", "Hint 2 of 2: Put.", "There are no more hints."} {
		if state := s.State(); len(state.Hints) != i || state.MoreHints != 2-i {
			t.Errorf("after %d hints: %+v", i, state)
		}
		if got, err := s.Command(t.Context(), "member hint"); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
}

// busy is a cluster in which another client writes all the time.
type busy struct {
	fake
	last int64
}

func (b *busy) LastRevision(context.Context) int64 { b.last++; return b.last }

func (*busy) Effect(context.Context, []string, int64) Evidence { return Evidence{} }

func (*busy) IsIntact(context.Context) bool { return true }

func TestBackgroundWrites(t *testing.T) {
	for line, want := range map[string]bool{
		"sleep 1": false, "timeout 5 etcdctl watch k": false, "etcdctl -w json get k | jq .": false, "x=1": false,
		"": true, "etcdctl put get 1": true, "echo $(etcdctl del k)": true, "sh f": true, "myalias": true,
	} {
		s, _ := begin(t, predicted)
		s.cluster = &busy{}
		err := s.Typed(t.Context(), line, func() error { return nil })
		if blamed := len(s.mu.authorship.extra) > 0; err != nil || blamed != want {
			t.Errorf("%q: the learner is blamed: %v, %v", line, blamed, err)
		}
	}
}

// TestOwnCommands types a line before a prediction. Unless the line only reads, the verdict must mention it.
func TestOwnCommands(t *testing.T) {
	for line, want := range map[string]bool{
		"etcdctl get k | jq .": false, "status": false, "upkeepctl inspect file": false, "etcdctl defrag --help": false,
		"wait 40m": true, "etcdctl defrag --cluster": true, "etcdctl del nothing": true, "kill 1": true, "click": true,
		"etcdctl get k && etcdctl alarm disarm": true,
	} {
		s, _ := begin(t, withAnswers)
		err := s.Typed(t.Context(), line, func() error { return nil })
		_, errAnswer := s.Answer(t.Context(), "more")
		errTyped := s.Typed(t.Context(), "etcdctl put k", func() error { return nil }) // the command of the lab
		step := s.State().Steps[1]
		mentions := strings.Contains(step.Verdict, "of your own") && strings.Contains(step.Verdict, "untouched cluster")
		err = errors.Join(err, errAnswer, errTyped)
		if err != nil || !step.Done || mentions != want || step.Disturbed != want {
			t.Errorf("%q: %+v, %v", line, step, err)
		}
	}
}

// TestReplay continues a session on another cluster, at the question that was answered last.
func TestReplay(t *testing.T) {
	old, _ := begin(t, withAnswers)
	_, err := old.Answer(t.Context(), "1")
	err = errors.Join(err, old.Run(t.Context()), old.Typed(t.Context(), "kill 1", func() error { return nil }))
	_, errWrong := old.Answer(t.Context(), "a later one")
	s, f := begin(t, withAnswers)
	if err = errors.Join(err, errWrong, s.Replay(t.Context(), old.State().Repeat)); err != nil {
		t.Fatal(err)
	}
	if state := s.State(); !old.State().Steps[2].Disturbed || state.Step != 2 || state.Strayed || f.puts != 1 {
		t.Errorf("after %d puts, the new session is %+v", f.puts, state)
	}
	if s.Score() != old.Score() || s.Replay(t.Context(), Repeat{Step: 4}) == nil {
		t.Errorf("the score is %v instead of %v, or a step after the end can be repeated", s.Score(), old.Score())
	}
}
