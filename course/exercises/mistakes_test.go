package main

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// mistake is an edit of the reference solution.
type mistake struct {
	// hint is the heading of the hint that warns of the mistake, or "" if only the contract does.
	hint, right, wrong string
}

// mistakes are the usual mistakes of each exercise.
var mistakes = map[string][]mistake{
	"01-revision-index": {
		{"", "e.created, e.version, e.lease = 0, 0, 0", "e.version, e.lease = 0, 0"},
		{"put and delete", "e.push(rev)\n\te.created,", "e.version = 0\n\te.push(rev)\n\te.created,"},
		{"put and delete", "e.lease = lease\n\treturn prevLease", "e.lease = lease\n\treturn lease"},
		{"put and delete", "0, 0, 0\n\treturn prevLease", "0, 0, 0\n\treturn e.lease"},
		{"at", "older[i].main > main", "older[i].main >= main"},
	},
	"02-compaction": {
		{"", "!deletion || kept.Main == main", "!deletion"},
		{"where to begin", "return kept, false, false, 0", "return kept, false, true, 0"},
		{"how many to drop", "return kept, stays, false, i", "return kept, stays, false, i + 1"},
		{"how many to drop", "i++", ""},
	},
	"03-watcher": {
		{"", "p.next > h.dispatched", "p.next >= h.dispatched"},
		{"a first version", "< handoverRevisions", "< 1<<62"},
		{"releasing the lock", "h.resets != resets", "h.resets < resets"},
	},
	"04-torn-write": {
		{"", "default:", "case false:"},
		{"the values that you need", "mark >= 0", "mark >= -1"},
		{"the order", "mark >= 0", "false"},
		{"the order", "case err == errEnd,",
			"case d.seg[f.record-1] == 0 && allZero(d.seg[f.record:]), err == errEnd,"},
	},
	"05-read-index": {
		{"", "r.raft.termCommitted &&", ""},
		{"the voters", "isMajority(conf.GetVoters(), r.cfg.ID, from)", "len(conf.GetVoters()) > 0"},
		{"the voters", "len(conf.GetVotersOutgoing()) == 0 && ", ""},
		{"the list", "<= applied", "<= applied+1"},
	},
	"06-lease-expiry": {
		{"", "it.RemainingTTL > 0", "false"},
		{"", "time.Duration(left)*time.Second+l.grace", "time.Duration(left)*time.Second"},
		{"setting a deadline", "time.Duration(left)*time.Second", "time.Duration(left)"},
		{"a renewal", "deadline.After(it.deadline)", "true"},
		{"a renewal", "l.due.remove(it)", ""},
		{"a renewal", "l.scheduleCheckpointLocked(it, now)", ""},
	},
	"07-quota-alarm": {
		{"", "l.Size()+cost < limit", "l.Size() < limit"},
		{"", "Cost(r) > 0", "writes(r)"},
		{"two kinds of alarm", "case corrupt && writes(r):", "case corrupt && writes(r) && !(noSpace && Cost(r) > 0):"},
		{"two kinds of alarm", "corrupt = corrupt || ", "corrupt = "},
		{"two kinds of alarm", "corrupt = corrupt || ", "corrupt = corrupt || !noSpace && "},
	},
	"08-defragmentation": {
		{"", "!j.mu.everything && string(o.Key) > j.mu.limit", "true"},
		{"the backlog", "c.backlog[1:]", "nil"},
		{"the backlog", "budget <= 0", "budget < 0"},
	},
	"09-restore": {
		{"", "lastUsed(p.history)", "p.options.ToRevision"},
		{"", "meta.Put([]byte(schema.MetaScheduledCompaction), target)",
			"meta.Put([]byte(schema.MetaFinishedCompaction), nil)"},
		{"buckets", "CreateBucketIfNotExists(schema.Key", "CreateBucket(schema.Key"},
	},
	"10-hashkv": {
		{"", "rev.Main <= h.floor && !", "rev.Main < h.floor && !"},
		{"the changes that stay", "rev.Main <= h.floor && !", "false && !"},
	},
}

// Each hint needs a mistake, so that TestMistakes shows that a student who ignores the hint fails a test.
func TestHintsHaveMistakes(t *testing.T) {
	w := newWorkshop(t)
	for _, e := range exercises() {
		text, err := w.text(&e)
		if err != nil {
			t.Fatal(err)
		}
		for _, hint := range text.hints {
			heading, _, _ := strings.Cut(hint, "\n")
			name, isHint := strings.CutPrefix(heading, "Hint: ")
			if isHint && !slices.ContainsFunc(mistakes[e.name], func(m mistake) bool { return m.hint == name }) {
				t.Errorf("%s: no mistake belongs to the hint %q", e.name, name)
			}
		}
		for _, m := range mistakes[e.name] {
			m.solution(t, &e, w.root)
		}
	}
}

// solution returns the reference solution with the mistake.
func (m mistake) solution(t *testing.T, e *exercise, root string) string {
	solution, err := e.solution(root, true)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Count(solution, m.right) != 1 {
		t.Fatalf("%q must occur once in the solution:\n%s", m.right, solution)
	}
	return strings.Replace(solution, m.right, m.wrong, 1)
}

// The tests must notice each mistake. With -v, the test prints the output for the student.
func TestMistakes(t *testing.T) {
	longrun.Only(t)
	root := newWorkshop(t).root
	for _, e := range exercises() {
		for _, m := range mistakes[e.name] {
			t.Run(e.name+"/"+cmp.Or(m.hint, "contract"), func(t *testing.T) {
				text := ""
				results, err := e.try(root, saved(t, m.solution(t, &e, root)), func(r result) { text += r.String() })
				if err != nil {
					t.Fatal(err)
				}
				if !slices.ContainsFunc(results, func(r result) bool { return r.counterexample != "" }) {
					t.Errorf("%q instead of %q: no test notices it", m.wrong, m.right)
				}
				t.Logf("%q instead of %q:\n%s", m.wrong, m.right, text)
			})
		}
	}
}
