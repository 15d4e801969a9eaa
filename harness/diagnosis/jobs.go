package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Space follows the recovery of a cluster whose databases are full. Its zero value has enough space.
type Space struct {
	// Full lists the members that have not been defragmented after a compaction.
	Full []string
	// Raised is set until a client lowers NOSPACE.
	Raised bool
	// Compacted is set once a client has compacted some of the history.
	Compacted bool
	// first and last are the revisions of the first and the last change of the test.
	first, last int64
}

// Follow applies the next fact of a test.
func (s *Space) Follow(f Fact) {
	switch {
	case f.Kind == Filled:
		s.Full, s.Raised, s.Compacted = slices.Clone(f.Members), true, false
	case f.Kind == Written, f.Kind == Deleted:
		s.first, s.last = cmp.Or(s.first, f.Revision), f.Revision
	case f.Op == "compact" && (f.Applied || strings.Contains(f.Error, "compacted")):
		s.Compacted = s.Compacted || f.Revision > s.first || f.Revision >= s.last
	case f.Op == "defragment" && f.Applied && s.Compacted:
		s.Full = slices.DeleteFunc(s.Full, func(member string) bool { return member == f.Member })
	case f.Op == "disarm" && f.Applied:
		s.Raised = false
	}
}

const notDisarmed = "NOSPACE was not disarmed, so the cluster still refuses writes"

// jobCauses finds the mistakes of jobs that maintain the cluster.
func (t Test) jobCauses() (causes []Cause) {
	add := func(rule Rule, format string, args ...any) {
		causes = append(causes, Cause{Rule: rule, Remedy: jobRemedy, Text: fmt.Sprintf(format, args...)})
	}
	var space Space
	var running, tried []string
	for _, f := range t {
		switch space.Follow(f); {
		case f.Kind == Defragging:
			others := slices.DeleteFunc(slices.Concat(running, f.Members), func(m string) bool { return m == f.Member })
			if len(others) > 0 {
				add(AllAtOnce, "%s and %s were defragmented at the same time, and etcd blocks both meanwhile",
					others[0], f.Member)
			}
			running = append(running, f.Member)
		case f.Op == "defragment":
			running = slices.DeleteFunc(running, func(member string) bool { return member == f.Member })
			tried = append(tried, f.Member)
		}
	}
	const early = "NOSPACE was disarmed without a compaction and then a defragmentation of %s, so the alarm returns " +
		"with the next write"
	compacts := t.previous(len(t), func(f Fact) bool { return f.succeeded("compact") })
	switch works := compacts >= 0 || len(tried) > 0; {
	case space.Raised && works:
		add(StillFull, notDisarmed)
	case space.Raised || len(space.Full) == 0:
	case compacts >= 0 && !space.Compacted && t[:compacts].Has(Filled):
		add(EarlyDisarm, "the compaction at revision %d of %d freed nothing, so NOSPACE returns with the next write",
			t[compacts].Revision, space.last)
	case works:
		add(EarlyDisarm, early, strings.Join(space.Full, ", "))
	default: // it may be the test of a client's method
		add(StillFull, early, strings.Join(space.Full, ", "))
	}
	if text := t.whyStillRefused(); text != "" {
		add(StillRefused, "%s", text)
	}
	left := slices.DeleteFunc(t.founders(), func(m string) bool { return slices.Contains(tried, m) })
	if len(tried) > 0 && len(left) > 0 {
		add(LeftOut, "the defragmentation left out %s; each call shrinks only the member that receives it",
			strings.Join(left, ", "))
	}
	return causes
}

// founders returns the first members of the cluster, without those that were removed.
func (t Test) founders() []string {
	members := slices.Clone(t[0].Members)
	last := t.previous(len(t), func(f Fact) bool { return f.Kind == Removed || f.Kind == Restored })
	if last < 0 || t[last].Kind == Restored {
		return members
	}
	return slices.DeleteFunc(members, func(m string) bool { return !slices.Contains(t[last].Members, m) })
}

// whyStillRefused names the step that a job has left out, if NOSPACE has refused the last write of a test that has
// filled the cluster by itself. Otherwise it returns "".
func (t Test) whyStillRefused() string {
	last := t.previous(len(t), func(f Fact) bool { return f.Kind == Call && f.Grows })
	if last < 0 || t[last].Fault != "" || !strings.Contains(t[last].Error, "space exceeded") || t.Has(Filled) {
		return ""
	}
	step := t.previous(last, func(f Fact) bool { return f.Applied && (f.Op == "defragment" || f.Op == "disarm") })
	if step < 0 {
		return ""
	}
	written := func(f Fact) bool { return f.Kind == Written }
	space := Space{Full: t.founders(), Raised: true}
	for _, f := range t[t.previous(step, written)+1:] {
		space.Follow(f)
	}
	switch {
	case space.Raised && !t[step:].any(written):
		return notDisarmed
	case !space.Raised && len(space.Full) > 0:
		return fmt.Sprintf("NOSPACE was disarmed without a compaction and then a defragmentation of %s, "+
			"and has refused a later write", strings.Join(space.Full, ", "))
	}
	return ""
}
