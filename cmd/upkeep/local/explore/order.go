package explore

import (
	"slices"

	"github.com/upkeep-kv/upkeep/harness/faults"
)

// next returns the unit that promises the most, and the index of its best candidate. The index is -1 for a test whose
// requests are unknown. The unit is nil if nothing is left.
func (s *search) next() (best *unit, index int) {
	var lowest []int
	for _, u := range s.units { // the shortest ones first
		u.candidates = slices.DeleteFunc(u.candidates, func(c candidate) bool { return s.isSettled(u, c) })
		for i, c := range u.candidates {
			if rank := s.rank(u, c); best == nil || slices.Compare(rank, lowest) < 0 {
				best, index, lowest = u, i, rank
			}
		}
	}
	if best != nil {
		return best, index
	}
	if i := slices.IndexFunc(s.units, func(u *unit) bool { return u.plain == nil }); i >= 0 {
		return s.units[i], -1
	}
	return nil, 0
}

// rank returns the criteria by which candidates are ordered. New classes come first. Among them, the faults take turns,
// and the silent ones get twice as many.
func (s *search) rank(u *unit, c candidate) []int {
	position := slices.IndexFunc(kinds, func(k kind) bool { return k.fault == c.Fault })
	turn := 2 * s.turns[c.Fault]
	if kinds[position].silent {
		turn /= 2
	}
	return []int{s.turns[c.class] + s.turns[c.class+" in "+u.id], turn, position, -c.harm}
}

// tryCandidate removes a candidate from its unit, tries it, and counts its turn.
func (s *search) tryCandidate(u *unit, index int) error {
	c := u.candidates[index]
	u.candidates = slices.Delete(u.candidates, index, index+1)
	if err := s.try(u, faults.Schedule{c.ScheduledFault}); err != nil {
		return err
	}
	s.turns[c.Fault]++
	s.turns[c.class+" in "+u.id]++
	if s.Trials[len(s.Trials)-1].Verdict != Unchecked { // otherwise, another test may check it
		s.turns[c.class]++
	}
	return nil
}

// isSettled reports whether a candidate is not worth a run. Either its fault has already broken all watchers or leases
// that it aims at, or it is a further delay in real time.
func (s *search) isSettled(u *unit, c candidate) bool {
	if delays(c.Fault) && u.plain != nil && u.plain.realTime && !s.Strict && s.turns[c.Fault] > 0 {
		return true
	}
	return len(c.targets) > 0 && !slices.ContainsFunc(c.targets, func(target string) bool {
		return !slices.ContainsFunc(s.Trials, func(t Trial) bool {
			return t.Verdict == Broken && t.Schedule[0].Fault == c.Fault && t.Cause.Subject == target
		})
	})
}
