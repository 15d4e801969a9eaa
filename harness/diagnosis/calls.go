package diagnosis

import (
	"fmt"
	"regexp"
	"strings"
)

// troubles matches the errors that come from the state of the cluster, and not from a wrong request.
var troubles = regexp.MustCompile(`compacted|future revision|space exceeded|timed out|deadline|leader|lease not found`)

// Failed reports whether the fact is a call that has failed because of a fault or of maintenance.
func (f Fact) Failed() bool {
	if f.Kind != Call || f.Error == "" || f.Op == "revoke" && strings.Contains(f.Error, "not found") {
		return false
	}
	return f.Fault != "" || troubles.MatchString(f.Error)
}

// sameCall reports whether the other fact may be another attempt of the call f.
func (f Fact) sameCall(other Fact) bool {
	return other.Kind == Call && other.Client == f.Client && other.Op == f.Op && other.equal(f.Keys) &&
		(f.Op != "revoke" || other.Lease == f.Lease) && (f.Op != "defragment" || other.Member == f.Member)
}

func (t Test) callCauses() []Cause { return t.examine(Fact.Failed, t.afterError) }

// afterError examines what a client has done after the call in fact i has failed.
func (t Test) afterError(i int) Cause {
	call := t[i]
	c := Cause{Subject: call.Text(), Remedy: retryRemedy, Since: call.At, Waited: t.remaining(i)}
	if again := t.next(i, call.sameCall); again >= 0 {
		// A repeated grant only leaves an unused lease.
		if call.Grows && call.Op != "grant" && call.Applied && call.Fault != "restore" && t[again].Applied {
			c.Rule, c.Remedy = RepeatedWrite, onceRemedy
			c.Text = fmt.Sprintf("the %s was applied despite the error %q, and its client sent it again", c.Subject, call.Error)
		}
		return c
	}
	c.Rule, c.Text = GaveUp, fmt.Sprintf("the %s failed with %q, and was not repeated", c.Subject, call.Error)
	switch compacted := strings.Contains(call.Error, "compacted"); {
	case compacted && call.Op == "compact":
		if t[i:].any(func(f Fact) bool { return f.Op == "defragment" || f.Op == "disarm" }) {
			return Cause{}
		}
		c.Rule, c.Remedy = LostRevision, jobRemedy
		c.Text = fmt.Sprintf("revision %d was already compacted, and the job then neither defragmented nor disarmed",
			call.Revision)
	case compacted:
		c.Rule, c.Remedy = LostRevision, windowRemedy
		c.Text = fmt.Sprintf("the %s needed the compacted revision %d, and its client did not start over",
			c.Subject, call.Revision)
	case strings.Contains(call.Error, "space exceeded"):
		if t.firstHalf(i) != nil {
			c.Rule, c.Remedy = HalfDone, spaceRemedy
			c.Text = fmt.Sprintf("the %s was accepted, but NOSPACE refused the following %s, so the change stopped halfway",
				t.firstHalf(i).Text(), c.Subject)
		}
	case t.staysWithBlockedMember(call):
		c.Rule, c.Remedy, c.Subject = OneMember, blockRemedy, call.Client
		c.Text = fmt.Sprintf("%s repeated the %s at %s, which was blocked, and never tried another member",
			call.Client, call.Text(), call.Member)
	}
	return c
}

// firstHalf returns the deletion that seems to form one change with the put in fact i, or nil. The client has read a
// key, deleted it, tried to write another one, and later looked for the first one again.
func (t Test) firstHalf(i int) *Fact {
	before := t.previous(i, func(f Fact) bool { return f.Kind == Call && f.Client == t[i].Client && f.Error == "" })
	if before < 0 || t[i].Applied || t[before].Op != "delete" || t[before].Overlaps(t[i].Keys) {
		return nil
	}
	if deletion := &t[before]; t[:before].any(deletion.listedBy) && t[i:].any(deletion.listedBy) {
		return deletion
	}
	return nil
}

// staysWithBlockedMember reports whether a client that knows several members has tried a call at least three times at
// a blocked one, and has never used another.
func (t Test) staysWithBlockedMember(call Fact) bool {
	attempts := 0
	for _, f := range t {
		if f.Kind == Call && f.Client == call.Client && f.Member != call.Member {
			return false
		}
		if call.sameCall(f) && f.Fault == "blocked" {
			attempts++
		}
	}
	return attempts >= 3 && call.OwnEndpoints && len(t[0].Members) > 1 && call.Op != "defragment"
}
