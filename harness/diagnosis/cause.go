package diagnosis

import (
	"cmp"
	"slices"
	"time"
)

// Rule identifies a mistake. Of two rules that match, the one with the lower number is the better explanation.
type Rule int

// The rules.
const (
	Unexplained   Rule = iota
	WatchLoop          // a watcher asks for a compacted revision again and again
	EarlyDisarm        // a job lowers NOSPACE, and leaves a member full
	OneMember          // a client repeats a request only at the member that is blocked
	FutureWatch        // a watcher waits for a revision from before a restore
	SkippedGap         // a watcher starts again after changes that it has not seen
	EndedWatch         // a watcher does not start again
	LostLease          // the keys of an expired lease are not written again
	HalfDone           // a deletion is accepted, and the following put is refused
	LostRevision       // a client gives up because its revision is compacted
	GaveUp             // a request is not repeated after another error
	RepeatedWrite      // a write is repeated, although it was applied
	Relisted           // only a new list shows that a key was deleted
	LateWatch          // a key changes between a list and the start of its watcher
	Replayed           // a watcher starts again too early, and receives a change from before its first start
	StillFull          // a job leaves a full cluster as it was, or with its alarm
	LeftOut            // a job does not defragment every member
	AllAtOnce          // a job defragments several members at once
	StillRefused       // NOSPACE refuses a write after a job, although no schedule has filled the cluster
)

// Sure reports whether the rule describes a mistake even if the test passes.
func (r Rule) Sure() bool { return r == WatchLoop || r == EarlyDisarm }

// The remedies say how to repair a mistake. docs/testing-maintenance.md has an example for most of them.
const (
	watcherRemedy = "Whenever a watcher ends, list its keys again, drop those that the list lacks, and watch from the " +
		"revision after the list."
	replayRemedy  = "Start a watcher at the revision after your last read, and continue after its last event."
	windowRemedy  = "When a revision has been compacted, start over at the current one."
	spaceRemedy   = "Make related changes in one transaction, because a full cluster accepts deletions but refuses puts."
	blockRemedy   = "After a timeout, send the request to another member."
	restoreRemedy = "When the revision of the cluster goes back, list the keys again, and watch from the new revision."
	jobRemedy     = "Compact, defragment each member in turn, and only then disarm. Report every error except that of " +
		"a repeated compaction."
	leaseRemedy = "When the renewals end, get a new lease, and write the keys again."
	retryRemedy = "Repeat a failed request, or return its error."
	onceRemedy  = "A failed write may have been applied. Store a receipt in the same transaction, and look for it " +
		"before you try again."
)

// Cause is a match of a rule.
type Cause struct {
	Rule Rule
	// Subject names the keys that the cause is about, if any.
	Subject string
	// Text is one sentence without its period. Remedy says how to repair the mistake, in complete sentences.
	Text, Remedy string
	// Doubt is set if the traffic also suggests that the client has recovered. It is a sentence without its period.
	Doubt string
	// Since is the time from which the client could have taken the step that it has left out. Waited is the real time
	// that it has had for this step.
	Since  time.Time
	Waited time.Duration
}

// Causes applies all rules, and returns the best explanations first. Each rule matches at most once for a subject.
func (t Test) Causes() []Cause {
	all := slices.Concat(t.watchLoops(), t.watcherCauses(), t.leaseCauses(), t.callCauses())
	if !t.Has(Overflowed) {
		all = append(all, t.jobCauses()...)
	}
	slices.SortStableFunc(all, func(a, b Cause) int {
		return cmp.Or(cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Subject, b.Subject))
	})
	return slices.CompactFunc(all, func(a, b Cause) bool { return a.Rule == b.Rule && a.Subject == b.Subject })
}

// mostExamined limits the facts that a rule examines, because it may search the whole test for each of them.
const mostExamined = 200

// examine applies a rule to the last facts that match. The rule returns the zero Cause if it finds no mistake.
func (t Test) examine(match func(Fact) bool, rule func(i int) Cause) (causes []Cause) {
	end := len(t)
	if t.Has(Overflowed) {
		end -= end / 3 // the log may lack the reactions to its last facts
	}
	for i, n := t.previous(end, match), 0; i >= 0 && n < mostExamined; i, n = t.previous(i, match), n+1 {
		if c := rule(i); c.Rule != Unexplained {
			causes = append(causes, c)
		}
	}
	slices.Reverse(causes)
	return causes
}

// remaining returns the time from fact i to the end of the test.
func (t Test) remaining(i int) time.Duration { return t[len(t)-1].At.Sub(t[i].At) }
