package playground

import (
	"fmt"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/course/lab"
)

// TestLabNoticesEffects types a script at the start of a lab, and then lets the lab run up to its first question. It
// must repeat no change, and must notice other changes.
func TestLabNoticesEffects(t *testing.T) {
	const puts = "etcdctl put k one; etcdctl put other one; echo -n two | etcdctl put k"
	for _, c := range []struct {
		lesson, script, prediction, verdict string
		revision                            int64
	}{
		{"lab/1", puts, "2", "That is right", 4},
		{"lab/1", "etcdctl put k one; etcdctl get k", "4", "The result is: 2", 4},
		{"lab/1", puts + ";" + puts, "2", "You have run commands of your own", 7},
		{"lab/1", "etcdctl defrag; " + puts, "4", "On an untouched cluster, the result is: 2", 4},
		{"lab/2", "for v in one two; do etcdctl put k $v; done; etcdctl del --prefix k; etcdctl put k three",
			"1", "That is right", 5},
	} {
		t.Run(c.lesson, func(t *testing.T) {
			u := openTab(t, c.lesson)
			u.types(c.script, "OK")
			s := u.session.State()
			for ; s.Steps[s.Step].Kind != lab.Answer; s = u.session.State() {
				err := u.session.Run(t.Context())
				if s.Steps[s.Step].Kind == lab.Predict {
					_, err = u.session.Answer(t.Context(), c.prediction)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			verdict, revision := s.Steps[s.Step-1].Verdict, u.runner.LastRevision(t.Context())
			if !strings.Contains(verdict, c.verdict) || revision != c.revision {
				t.Errorf("%q at revision %d, want %q at %d", verdict, revision, c.verdict, c.revision)
			}
		})
	}
}

func TestTyposAreNotOwnCommands(t *testing.T) {
	u := openTab(t, "lab/5")
	for _, typo := range []string{
		"ectdctl put k 1", "etcdctl gte k", "etcdctl gte k | wc -l", "etcdctl put k 1 --lese=1", "etcdctl compaction",
		"etcdctl compaction x", "etcdctl alarm lsit", "lease grnt 5", "kil 2", "kill 9", "wait 5x", "write k",
	} {
		if out := u.types(typo, ""); u.session.State().Strayed {
			t.Fatalf("%s counts as a command of the learner's own; it has printed %q", typo, out)
		}
	}
	if u.types("etcdctl compaction 1 | grep nothing", ""); !u.session.State().Strayed {
		t.Error("a compaction does not count, because its line has failed")
	}
}

// skipUntil skips steps until the next command of the lab contains a text.
func (u user) skipUntil(text string) {
	u.t.Helper()
	for !strings.Contains(u.session.Next(), text) {
		if err := u.session.Skip(u.t.Context()); err != nil {
			u.t.Fatal(err)
		}
	}
}

// TestLaterCompactionCounts compacts beyond the revision of a lab, whose own compaction would then fail.
func TestLaterCompactionCounts(t *testing.T) {
	for lesson, c := range map[string]struct{ script, next string }{
		"lab/3": {"etcdctl compaction $rev", " get k --rev=5"},
		"lab/5": {"etcdctl del '' --prefix; etcdctl compaction $rev", " defrag "},
	} {
		t.Run(lesson, func(t *testing.T) {
			u := openTab(t, lesson)
			u.skipUntil(" compact ")
			u.types(c.script, "compacted revision")
			if next, s := u.session.Next(), u.session.State(); !strings.Contains(next, c.next) || !s.Strayed {
				t.Errorf("the next command is %q; the lab has noticed the difference: %v", next, s.Strayed)
			}
		})
	}
}

func TestSkipContinuesAfterAFailure(t *testing.T) {
	u := openTab(t, "lab/5")
	u.skipUntil(" compact ")
	u.types("stop 2", "") // the member to defragment
	if err := u.session.Skip(t.Context()); err != nil {
		t.Fatal(err)
	}
	s := u.session.State()
	if result := s.Steps[s.Step-1].Result; !strings.Contains(result, "$ status\n") {
		t.Errorf("the step has omitted its last command:\n%s", result)
	}
}

func TestOwnCommandsAreMentionedOnce(t *testing.T) {
	u := openTab(t, "lab/1")
	u.types("etcdctl defrag", "Finished")
	for _, answer := range []string{"", "2", "", "", "8", "8"} {
		var err error
		if answer == "" {
			err = u.session.RunStep(t.Context())
		} else {
			_, err = u.session.Answer(t.Context(), answer)
		}
		if s := fmt.Sprint(u.session.State()); err != nil || strings.Count(s, "commands of your own") != 1 {
			t.Fatalf("%v\n%s", err, s)
		}
	}
}
