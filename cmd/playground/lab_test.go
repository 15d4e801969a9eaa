package playground

import (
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

// TestOwnCompactionOffersToRepeat compacts beyond the revision of a lab, whose own compaction then fails.
func TestOwnCompactionOffersToRepeat(t *testing.T) {
	for _, lesson := range []string{"lab/3", "lab/5"} {
		t.Run(lesson, func(t *testing.T) {
			u := openTab(t, lesson)
			for !strings.Contains(u.session.Next(), " compact ") {
				if err := u.session.Skip(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			u.types("etcdctl del '' --prefix; etcdctl compaction $rev", "compacted revision")
			compaction := strings.Replace(u.session.Next(), "upkeepctl compact", "etcdctl compaction", 1)
			u.types(compaction, "has been compacted")
			if s := u.session.State(); !s.Steps[s.Step].Disturbed {
				t.Errorf("there is no offer to repeat: %+v", s.Steps[s.Step])
			}
		})
	}
}
