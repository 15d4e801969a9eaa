package explore

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// baseline describes the behavior of a test, or of the whole command, without faults.
type baseline struct {
	moments []moment
	// steady contains the words that keys have in all runs. Other words are random, such as the ID of a lease.
	steady map[string]bool
	lines  map[string]bool // the shapes of the lines of the output
	causes []diagnosis.Cause
	// tally and span are those of the last run.
	tally map[string]int
	span  time.Duration
	// startup is the time before the first request of a command whose tests are unknown. It is long on a busy machine.
	startup time.Duration
	// single is set if the traffic is known to be that of one test.
	single bool
	// realTime is set if a delay costs real time.
	realTime bool
	expires  bool // a lease expires
}

// newBaseline describes some runs. first is an earlier run, which may have had further tests.
func newBaseline(first Outcome, runs ...Outcome) *baseline {
	before := wordsOf(first)
	return baselineOf(func(word string) bool { return before[word] }, runs)
}

// estimate describes a test from a single run. It has to guess which words are random.
func estimate(run Outcome) *baseline {
	isSteady := func(word string) bool { return len(word) < 4 || !strings.ContainsAny(word, "0123456789") }
	return baselineOf(isSteady, []Outcome{run})
}

func baselineOf(isSteady func(word string) bool, runs []Outcome) *baseline {
	last := runs[len(runs)-1]
	b := &baseline{steady: wordsOf(last), lines: map[string]bool{}, span: last.span(), single: len(last.Cases) == 1}
	for w := range b.steady {
		b.steady[w] = isSteady(w)
	}
	if len(last.Cases) == 0 {
		b.startup = max(0, last.Took-b.span)
	}
	b.expires, b.tally = last.has(diagnosis.Expired), b.tallyOf(last)
	for _, o := range runs {
		b.causes = append(b.causes, o.Causes()...)
		for line := range strings.Lines(o.Output) {
			b.lines[shape(line)] = true
		}
		for _, t := range o.Tests {
			found := b.momentsOf(t)
			b.moments, b.realTime = append(b.moments, found...), b.realTime || len(found) > 0 && t[0].RealTime
		}
	}
	return b
}

// label returns a text that is the same for equal facts of different runs.
func (b *baseline) label(f diagnosis.Fact) string {
	return string(f.Kind) + " " + f.Op + " " + b.pattern(faults.EscapeKey(f.Key))
}

// tallyOf counts the facts of a run by their labels.
func (b *baseline) tallyOf(o Outcome) map[string]int {
	tally := map[string]int{}
	for _, f := range o.facts() {
		tally[b.label(f)]++
	}
	for _, t := range o.Tests {
		for _, d := range t.Damages() {
			tally["damaged "+b.label(d.Fact)]++
		}
	}
	return tally
}

// word matches a word, or an escaped byte, which is never split.
var word = regexp.MustCompile(`%[0-9A-F]{2}|[[:alnum:]]+`)

// wordsOf returns the words in the keys of a run, in the forms that they have in schedules and in causes.
func wordsOf(o Outcome) map[string]bool {
	words := map[string]bool{}
	for _, t := range o.Tests {
		for _, f := range t {
			text := strings.Join([]string{faults.EscapeKey(f.Key), f.Text(), f.Client}, " ")
			for _, w := range word.FindAllString(text, -1) {
				words[w] = true
			}
		}
	}
	return words
}

// pattern replaces the random part of a key or a subject with *.
func (b *baseline) pattern(text string) string {
	random := slices.DeleteFunc(word.FindAllStringIndex(text, -1), func(at []int) bool {
		return b.steady[text[at[0]:at[1]]]
	})
	if len(random) == 0 {
		return text
	}
	return text[:random[0][0]] + "*" + text[random[len(random)-1][1]:]
}

// newCauses returns the causes that the runs without faults do not have, with patterns as their subjects.
func (b *baseline) newCauses(o Outcome) (causes []diagnosis.Cause) {
	for _, c := range o.Causes() {
		c.Subject = b.pattern(c.Subject)
		same := func(old diagnosis.Cause) bool { return old.Rule == c.Rule && b.pattern(old.Subject) == c.Subject }
		if !slices.ContainsFunc(b.causes, same) {
			causes = append(causes, c)
		}
	}
	return causes
}

// advice returns the mistakes that matter although the command has passed.
func (b *baseline) advice() (advice []diagnosis.Cause) {
	for _, rule := range []diagnosis.Rule{diagnosis.WatchLoop, diagnosis.LeftOut, diagnosis.AllAtOnce} {
		if c, ok := find(b.causes, rule); ok {
			advice = append(advice, c)
		}
	}
	return advice
}

func find(causes []diagnosis.Cause, rules ...diagnosis.Rule) (diagnosis.Cause, bool) {
	for _, c := range causes {
		if slices.Contains(rules, c.Rule) {
			return c, true
		}
	}
	return diagnosis.Cause{}, false
}

func delays(fault string) bool { return fault == verbs.Late || fault == faults.Blocked }

// combines reports whether a fault may share a schedule with others. Those that last or that take long may not.
func (b *baseline) combines(fault string) bool {
	return fault != faults.Full && fault != faults.Expired && !(b.realTime && delays(fault))
}
