package diagnosis

import (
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
	// Compacted is set once a client has compacted the history.
	Compacted bool
}

// Follow applies the next fact of a test.
func (s *Space) Follow(f Fact) {
	switch {
	case f.Kind == Filled:
		*s = Space{Full: slices.Clone(f.Members), Raised: true}
	case f.Op == "compact" && (f.Applied || strings.Contains(f.Error, "compacted")):
		s.Compacted = true
	case f.Op == "defragment" && f.Applied && s.Compacted:
		s.Full = slices.DeleteFunc(s.Full, func(member string) bool { return member == f.Member })
	case f.Op == "disarm" && f.Applied:
		s.Raised = false
	}
}

// jobCauses finds the mistakes of jobs that maintain the cluster.
func (t Test) jobCauses() (causes []Cause) {
	add := func(rule Rule, format string, args ...any) {
		causes = append(causes, Cause{Rule: rule, Recipe: jobRecipe, Text: fmt.Sprintf(format, args...)})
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
	// A disarm without any other step is no job. It may be the test of a client's method.
	if len(space.Full) > 0 && !space.Raised && (space.Compacted || len(tried) > 0) {
		add(EarlyDisarm, "NOSPACE was disarmed without a compaction and then a defragmentation of %s, so the alarm "+
			"returns with the next write", strings.Join(space.Full, ", "))
	}
	left := slices.DeleteFunc(slices.Clone(t[0].Members), func(m string) bool { return slices.Contains(tried, m) })
	if len(tried) > 0 && len(left) > 0 {
		add(LeftOut, "the defragmentation left out %s; each call shrinks only the member that receives it",
			strings.Join(left, ", "))
	}
	return causes
}
