package explore

import (
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// Verdict is the result of a schedule or of a kind of fault.
type Verdict string

// The verdicts.
const (
	Survived Verdict = "survived"
	Broken   Verdict = "BROKEN"
	// Excused means that the command has failed, but that a correct program might have failed, too.
	Excused Verdict = "note"
	// Unsteady means that a failure has not repeated.
	Unsteady    Verdict = "unsteady"
	Unexercised Verdict = "not exercised"
)

// judge decides whether a run shows a bug. If in doubt, it does not accuse.
func (b *baseline) judge(schedule faults.Schedule, o Outcome) Trial {
	t, causes := Trial{Schedule: schedule, Verdict: Broken, Failure: o.Failure}, b.newCauses(o)
	if len(causes) > 0 {
		t.Cause = causes[0]
	} else {
		t.Cause = diagnosis.Cause{Subject: schedule[0].Fault, Text: "the command fails, and its traffic does not show why"}
	}
	said := b.newLines(o.Output)
	if o.Failure != "" {
		t.Excerpt = excerpt(said, o.Output)
	}
	switch {
	case t.Cause.Rule.Sure():
	case !o.Struck() && o.Failure == "":
		t.Verdict = Unexercised
	case !o.Struck():
		t.Verdict = Unsteady
	case o.Failure == "":
		t.Verdict = Survived
	case t.Cause.Rule != diagnosis.OneMember:
		if t.Excuse = b.excuse(schedule, o, causes, said); t.Excuse != "" {
			t.Verdict = Excused
		}
	}
	return t
}

// promptly is the real time within which a test ends if it has received an error. A test whose watcher or lease was
// lost silently waits for longer.
const promptly = time.Second

const passedOn = "the test stops at the error that it has received"

// excuse returns the reason why a correct program might have failed in a run, or "".
func (b *baseline) excuse(schedule faults.Schedule, o Outcome, causes []diagnosis.Cause, said []string) string {
	if _, gaveUp := find(causes, diagnosis.GaveUp); gaveUp || quotesError(o, said) {
		return passedOn
	}
	has := func(kinds ...string) bool {
		return slices.ContainsFunc(schedule, func(f faults.ScheduledFault) bool { return slices.Contains(kinds, f.Fault) })
	}
	ended, hasEnded := find(causes, diagnosis.EndedWatch)
	lost, _ := find(causes, diagnosis.LostLease)
	delayed := has(verbs.Late, faults.Blocked)
	switch {
	case hasEnded && ended.Waited < promptly && causes[0].Rule == diagnosis.EndedWatch:
		return "the test fails before its watcher has had time to recover"
	case has(faults.Expired) && lost.Waited < 2*promptly,
		delayed && o.has(diagnosis.Expired):
		return "the test relies on a lease that has expired"
	case len(causes) == 0 && o.has(diagnosis.Overflowed):
		return "the test sends too many requests for a verdict; explore fewer tests at once"
	case len(causes) == 0 && b.expires && has(faults.LostLeader, faults.Restored):
		return "the test waits for a lease to expire, but a new leader renews all leases"
	case len(causes) == 0 && delayed:
		return "the test does not allow for the delay"
	}
	return ""
}
