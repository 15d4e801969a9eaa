package explore

import (
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Verdict is the result of a schedule or of a kind of fault.
type Verdict string

// The verdicts.
const (
	// Survived means that the command has passed, and that the cluster has seen its clients recover.
	Survived Verdict = "survived"
	// Waited means that the command has passed although an answer came late. That says nothing, so reports omit it.
	Waited Verdict = "passed"
	// Unchecked means that the command has passed without such a recovery.
	Unchecked Verdict = "not checked"
	Broken    Verdict = "BROKEN"
	// Excused means that the command has failed, but that a correct program might have failed, too.
	Excused Verdict = "note"
	// Unsteady means that a failure has not repeated.
	Unsteady    Verdict = "unsteady"
	Unexercised Verdict = "not exercised"
)

// judge decides whether a run shows a bug. If in doubt, it neither accuses nor praises.
func (b *baseline) judge(schedule faults.Schedule, o Outcome) Trial {
	t := Trial{Schedule: schedule, Verdict: Broken, Failure: o.Failure}
	e := evidence{b, o, schedule, b.newCauses(o), b.newLines(o.Output), b.tallyOf(o)}
	if len(e.causes) > 0 {
		t.Cause = e.causes[0]
	} else {
		t.Cause = diagnosis.Cause{Subject: schedule[0].Fault, Text: "the command fails, and its traffic does not show why"}
	}
	if o.Failure != "" {
		t.Excerpt = excerpt(e.said, o)
	}
	switch {
	case t.Cause.Rule.Sure():
	case !o.Struck() && o.Failure == "":
		t.Verdict = Unexercised
	case !o.Struck():
		t.Verdict = Unsteady
	case o.Failure == "":
		if c, bad := o.Neglect(); bad {
			t.Cause = c
		} else {
			t.Verdict, t.Reason = e.recovery()
		}
	case t.Cause.Rule == diagnosis.OneMember:
	case e.swallowed():
		t.Cause.Text += "; the test does not print this error, but waits in vain"
	default:
		if t.Reason = e.excuse(); t.Reason != "" {
			t.Verdict = Excused
		}
	}
	return t
}

// Neglect returns the mistake of a maintenance job that reports success, but has left its work undone. Tests are no
// jobs, because they may try a single method of a client.
func (o Outcome) Neglect() (diagnosis.Cause, bool) {
	if o.Failure != "" || len(o.Cases) > 0 {
		return diagnosis.Cause{}, false
	}
	for _, c := range o.Causes() {
		undone := func(f diagnosis.Fact) bool {
			return f.Failed() && f.At.Equal(c.Since) && !f.Applied && (f.Op == "defragment" || f.Op == "snapshot")
		}
		if c.Rule == diagnosis.StillFull || c.Rule == diagnosis.GaveUp && o.any(undone) {
			return c, true
		}
	}
	return diagnosis.Cause{}, false
}

// evidence is what is known about a run with faults.
type evidence struct {
	plain *baseline
	Outcome
	schedule faults.Schedule
	// causes and said are the causes and the lines of output that runs without faults do not have.
	causes []diagnosis.Cause
	said   []string
	tally  map[string]int
}

func (e evidence) suffers(kinds ...string) bool {
	return slices.ContainsFunc(e.schedule, func(f faults.ScheduledFault) bool { return slices.Contains(kinds, f.Fault) })
}

// surplus returns how many more facts have a label than without faults. Only such facts can be reactions to a fault.
func (e evidence) surplus(label string) int { return e.tally[label] - e.plain.tally[label] }

// recovery returns the verdict for a run that has passed.
func (e evidence) recovery() (_ Verdict, lack string) {
	if e.has(diagnosis.Overflowed) {
		return Unchecked, tooManyRequests
	}
	verdict := Unexercised
	if e.suffers(verbs.Late, faults.Blocked) {
		verdict = Survived // unless a call has failed, the client has waited for its answer
	}
	for _, t := range e.Tests {
		for _, d := range t.Damages() {
			switch damaged := e.surplus("damaged " + e.plain.label(d.Fact)); {
			case damaged <= 0: // the test itself causes this
			case d.Repair == nil, d.Fact.Kind != diagnosis.Filled && e.surplus(e.plain.label(*d.Repair)) < damaged:
				return Unchecked, d.Lack
			default:
				verdict = Survived
			}
		}
	}
	if verdict == Survived && len(e.schedule) == 1 && e.suffers(verbs.Late) {
		return Waited, ""
	}
	return verdict, ""
}

// promptly is the real time within which a test fails if it has received an error. A test whose watcher or lease was
// lost silently waits for longer, often for exactly a second.
const promptly = 750 * time.Millisecond

// inVain is the real time after which a test was clearly waiting for a request that never came.
const inVain = 2 * time.Second

// waited returns the time for which the test has waited, without a complaint, for the step that a client has left out.
func (e evidence) waited(c diagnosis.Cause) time.Duration {
	for _, test := range e.Cases {
		for _, r := range test.Reports {
			if r.At.After(c.Since) && !e.plain.lines[shape(r.Text)] {
				return min(c.Waited, r.At.Sub(c.Since))
			}
		}
	}
	return c.Waited
}

// swallowed reports whether a client has neither repeated a failed call nor told the test, which then takes much longer
// than usual. Faults that take time themselves prove nothing, and a command that starts slowly may also end slowly.
func (e evidence) swallowed() bool {
	return len(e.causes) > 0 && e.causes[0].Rule == diagnosis.GaveUp && !quotesError(e.Outcome, e.said) &&
		!e.suffers(verbs.Late, faults.Blocked, faults.Restored, faults.Expired, faults.Full) &&
		e.waited(e.causes[0]) > inVain && e.span() > e.plain.span*5/4+e.plain.startup/2+inVain
}

// repeats reports whether a client has certainly repeated a failed call. The next test may also send the same one.
func (e evidence) repeats() bool {
	return e.plain.single || e.any(func(f diagnosis.Fact) bool { return f.Failed() && e.surplus(e.plain.label(f)) > 0 })
}

// undone reports whether a restore has undone a write that the client has not sent more often than usual.
func (e evidence) undone() bool {
	return e.suffers(faults.Restored) &&
		e.any(func(f diagnosis.Fact) bool { return f.Failed() && f.Write && e.surplus(e.plain.label(f)) <= 0 })
}

// abandons reports whether a client has closed a watcher that was still recovering, and the test has then waited.
func (e evidence) abandons() bool {
	return slices.ContainsFunc(e.Tests, func(t diagnosis.Test) bool {
		return slices.ContainsFunc(t.Abandoned(promptly), func(end diagnosis.Fact) bool {
			return e.waited(diagnosis.Cause{Since: end.At, Waited: t[len(t)-1].At.Sub(end.At)}) >= promptly
		})
	})
}

// renewsLeases reports whether a fault has changed the leader after a lease was granted.
func (e evidence) renewsLeases() bool {
	granted := false
	return e.suffers(faults.LostLeader, faults.Restored) && e.any(func(f diagnosis.Fact) bool {
		granted = granted || f.Op == "grant"
		return granted && (f.Fault == faults.LostLeader || f.Fault == faults.Restored)
	})
}

const tooManyRequests = "the test sends too many requests for a verdict; explore fewer tests at once"

const neverRepeated = "was never repeated"

// isWeak reports whether a cause explains a failure badly or not at all. An old event does no harm to most programs.
func isWeak(c diagnosis.Cause) bool {
	return c.Rule == diagnosis.Unexplained || c.Rule == diagnosis.Replayed
}

// onlyErrorExplains reports whether a call has failed, and the traffic shows no real mistake. For example, a put times
// out, the client repeats it, and the test fails because it counts errors.
func (e evidence) onlyErrorExplains(best diagnosis.Cause) bool {
	return isWeak(best) && e.any(diagnosis.Fact.Failed)
}

// mayBeNextTest reports whether a write only seems to be repeated. For example, a put loses its answer and its test
// ends, and then the next test sends the same put.
func (e evidence) mayBeNextTest(best diagnosis.Cause) bool {
	return best.Rule == diagnosis.RepeatedWrite && !e.repeats()
}

// restoreExplains reports whether a watcher is blamed for a write that no longer exists. For example, a restore makes
// a put fail and ends a watcher. The put is not repeated, so the test would fail even if the watcher started again.
func (e evidence) restoreExplains(best diagnosis.Cause) bool {
	return best.Rule == diagnosis.EndedWatch && e.undone()
}

// excuse returns the reason why a correct program might have failed in a run, or "".
func (e evidence) excuse() string {
	best := append(e.causes, diagnosis.Cause{})[0]
	// For example, a get fails, and the client returns the error to its caller. Not every program has to retry.
	unrepeated, gaveUp := find(e.causes, diagnosis.GaveUp)
	lost, _ := find(e.causes, diagnosis.LostLease)
	delayed, expiry := e.suffers(verbs.Late, faults.Blocked), e.plain.label(diagnosis.Fact{Kind: diagnosis.Expired})
	doubtful := isWeak(best)
	switch {
	case e.suffers(faults.Full):
		return "the command reports a failure while the cluster is full"
	case quotesError(e.Outcome, e.said):
		return "the test fails, and prints the error that its client has received"
	case gaveUp && e.waited(unrepeated) > inVain:
		return fmt.Sprintf("the %s failed, and %s, although the test went on for more than %v",
			unrepeated.Subject, neverRepeated, inVain)
	case gaveUp, e.onlyErrorExplains(best), e.mayBeNextTest(best), e.restoreExplains(best):
		return "the test fails after its client has received an error"
	case best.Rule == diagnosis.EndedWatch && best.Doubt != "":
		return best.Doubt
	case best.Rule == diagnosis.EndedWatch && e.waited(best) < promptly:
		return "the test fails before its watcher has had time to recover"
	case doubtful && e.abandons():
		return "the client closes its watcher before it has had time to recover"
	case e.suffers(faults.Expired) && e.waited(lost) < inVain, delayed && e.surplus(expiry) > 0:
		return "the test relies on a lease that has expired"
	case doubtful && e.has(diagnosis.Overflowed):
		return tooManyRequests
	case doubtful && e.plain.expires && e.renewsLeases():
		return "the test waits for a lease to expire, but a new leader renews all leases"
	case delayed && (doubtful || e.has(diagnosis.Expired)):
		return "the test does not allow for the delay"
	}
	return ""
}
