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
			if len(running) > 0 && running[0] != f.Member {
				add(AllAtOnce, "%s and %s were defragmented at the same time, and etcd blocks both meanwhile",
					running[0], f.Member)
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
		add(StillFull, "NOSPACE was not disarmed, so the cluster still refuses writes")
	case space.Raised || len(space.Full) == 0:
	case compacts >= 0 && !space.Compacted && t[:compacts].Has(Filled):
		add(EarlyDisarm, "the compaction at revision %d of %d freed nothing, so NOSPACE returns with the next write",
			t[compacts].Revision, space.last)
	case works:
		add(EarlyDisarm, early, strings.Join(space.Full, ", "))
	default: // it may be the test of a client's method
		add(StillFull, early, strings.Join(space.Full, ", "))
	}
	left := slices.DeleteFunc(slices.Clone(t[0].Members), func(m string) bool { return slices.Contains(tried, m) })
	if len(tried) > 0 && len(left) > 0 {
		add(LeftOut, "the defragmentation left out %s; each call shrinks only the member that receives it",
			strings.Join(left, ", "))
	}
	return causes
}
