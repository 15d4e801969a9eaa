// Package explore searches for faults under which a test fails. It is the algorithm of `upkeep local --virtual --explore`:
//
//	no faults                            passes, and sends 9 requests
//	4:late                               passes
//	2:unavailable,5:lost-answer,8:late   fails
//	5:lost-answer,8:late                 fails, so the first fault is not needed
//	8:late                               passes, so the second one is needed
//	5:lost-answer                        fails: this is the result
//
// Such random schedules alternate with those that do one kind of maintenance at one of its worst moments.
package explore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// Outcome is the outcome of one run of the test.
type Outcome struct {
	// Failure says how the test has failed. It is empty if the test has passed.
	Failure string
	Output  string
	// Writes has an element for each number of a request, which is true if that request was a write.
	Writes []bool
	// Traits contains the traits of the requests.
	Traits map[Trait]bool
}

// Trait says that the request with a number has a trait, such as faults.Deletes.
type Trait struct {
	Request int
	Name    string
}

// Search configures a search.
type Search struct {
	// Runs is the maximum number of schedules to try. Making a schedule smaller takes further runs.
	Runs int
	Seed uint64
	// Faults are the faults that schedules may contain.
	Faults []string
	// Run runs the test under a schedule. An error ends the search.
	Run func(faults.Schedule) (Outcome, error)
}

// Result is the result of a search.
type Result struct {
	Tried int
	// Schedule is a schedule under which the test has failed, and from which no fault can be removed. It is nil if there is none.
	Schedule faults.Schedule
	// Outcome is that of the schedule. Repeats is set if the test has also failed in a second run with this schedule.
	Outcome Outcome
	Repeats bool
}

// mostFaults is the maximum number of faults in a schedule.
const mostFaults = 3

// Do runs the search.
func (s Search) Do() (r Result, err error) {
	plain, err := s.Run(nil)
	switch {
	case err != nil:
		return r, err
	case plain.Failure != "":
		return r, fmt.Errorf("%s\nthe command fails without any fault (%s); repair that first", plain.Output, plain.Failure)
	case len(plain.Writes) == 0:
		return r, errors.New("the command has sent no request; it must use the endpoints in ETCDCTL_ENDPOINTS, or start upkeep local --virtual --json")
	}
	random := rand.New(rand.NewPCG(s.Seed, 0)) //nolint:gosec // the seed must repeat the search
	possible := s.possible(plain)
	if len(possible) == 0 {
		return r, errors.New("none of the chosen faults applies to a request of the command")
	}
	tried, worst := map[string]bool{}, worstMoments(random, possible, plain)
	// A short test has fewer schedules than there are runs, so the number of draws is limited, too.
	for draws := 0; r.Tried < s.Runs && draws/100 < s.Runs; draws++ {
		schedule := draw(random, possible)
		if r.Tried%2 == 1 && len(worst) > 0 {
			schedule, worst = faults.Schedule{worst[0]}, worst[1:]
		}
		if tried[schedule.String()] {
			continue
		}
		tried[schedule.String()] = true
		r.Tried++
		outcome, err := s.Run(schedule)
		if err != nil {
			return r, err
		}
		if outcome.Failure != "" {
			r.Schedule, r.Outcome = schedule, outcome
			return s.shrink(r)
		}
	}
	return r, nil
}

// possible returns every fault that can have an effect on a request of a run.
func (s Search) possible(plain Outcome) (all []faults.ScheduledFault) {
	for i, write := range plain.Writes {
		for _, kind := range s.Faults {
			switch {
			case (kind == verbs.LostAnswer || kind == faults.Restored) && !write:
			case (kind == faults.NoSpace || kind == faults.NoSpaceStored) && !plain.Traits[Trait{i + 1, faults.Grows}]:
			default:
				all = append(all, faults.ScheduledFault{Request: i + 1, Fault: kind})
			}
		}
	}
	return all
}

// worseWith lists the traits that make a moment worse for a kind of maintenance. Watchers suffer most, and one that has missed a deletion keeps
// the key forever.
var worseWith = map[string][]string{faults.Gap: {faults.Watched, faults.Deletes}, faults.Restored: {faults.Watched}}

// worstMoments returns the maintenance among the possible faults, with the worst moments first. The kinds take turns.
func worstMoments(random *rand.Rand, possible []faults.ScheduledFault, plain Outcome) []faults.ScheduledFault {
	badness := func(f faults.ScheduledFault) (n int) {
		for _, trait := range worseWith[f.Fault] {
			if plain.Traits[Trait{f.Request, trait}] {
				n++
			}
		}
		return n
	}
	order := slices.DeleteFunc(slices.Clone(possible), func(f faults.ScheduledFault) bool { return !slices.Contains(faults.Maintenance, f.Fault) })
	random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	slices.SortStableFunc(order, func(a, b faults.ScheduledFault) int { return badness(b) - badness(a) })
	turn, turns := map[faults.ScheduledFault]int{}, map[string]int{}
	for _, f := range order {
		turn[f] = turns[f.Fault]
		turns[f.Fault]++
	}
	slices.SortStableFunc(order, func(a, b faults.ScheduledFault) int { return turn[a] - turn[b] })
	return order
}

// draw returns a random schedule.
func draw(random *rand.Rand, possible []faults.ScheduledFault) (s faults.Schedule) {
	for range 1 + random.IntN(mostFaults) {
		if f := possible[random.IntN(len(possible))]; !s.Has(f.Request) {
			s = append(s, f)
		}
	}
	slices.SortFunc(s, func(a, b faults.ScheduledFault) int { return a.Request - b.Request })
	return s
}

// shrink removes faults from the schedule of a result as long as the test still fails.
func (s Search) shrink(r Result) (Result, error) {
	for i := 0; i < len(r.Schedule) && len(r.Schedule) > 1; i++ {
		smaller := slices.Delete(slices.Clone(r.Schedule), i, i+1)
		outcome, err := s.Run(smaller)
		if err != nil {
			return r, err
		}
		if outcome.Failure != "" {
			r.Schedule, r.Outcome, i = smaller, outcome, -1
		}
	}
	again, err := s.Run(r.Schedule)
	r.Repeats = again.Failure != ""
	return r, err
}
