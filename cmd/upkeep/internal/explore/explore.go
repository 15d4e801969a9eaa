// Package explore searches for faults under which a test fails. It is the algorithm of `upkeep local --virtual --explore`:
//
//	no faults                            passes, and sends 9 requests
//	4:late                               passes
//	2:unavailable,5:lost-answer,8:late   fails
//	5:lost-answer,8:late                 fails, so the first fault is not needed
//	8:late                               passes, so the second one is needed
//	5:lost-answer                        fails: this is the result
package explore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/engine"
)

// Outcome is the outcome of one run of the test.
type Outcome struct {
	// Failure says how the test has failed. It is empty if the test has passed.
	Failure string
	Output  string
	// Writes has an element for each number of a request, which is true if that request was a write.
	Writes []bool
}

// Search configures a search.
type Search struct {
	// Runs is the maximum number of schedules to try. Making a schedule smaller takes further runs.
	Runs int
	Seed uint64
	// Run runs the test under a schedule. An error ends the search.
	Run func(engine.Schedule) (Outcome, error)
}

// Result is the result of a search.
type Result struct {
	Tried int
	// Schedule is a schedule under which the test has failed, and from which no fault can be removed. It is nil if there is none.
	Schedule engine.Schedule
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
	tried := map[string]bool{}
	// A short test has fewer schedules than there are runs, so the number of draws is limited, too.
	for draws := 0; r.Tried < s.Runs && draws/100 < s.Runs; draws++ {
		schedule := draw(random, plain.Writes)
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

// draw returns a random schedule.
func draw(random *rand.Rand, writes []bool) (s engine.Schedule) {
	for n := min(1+random.IntN(mostFaults), len(writes)); len(s) < n; {
		at, kind := random.IntN(len(writes)), engine.Schedulable[random.IntN(len(engine.Schedulable))]
		if !s.Has(at+1) && (kind != verbs.LostAnswer || writes[at]) {
			s = append(s, engine.ScheduledFault{Request: at + 1, Fault: kind})
		}
	}
	slices.SortFunc(s, func(a, b engine.ScheduledFault) int { return a.Request - b.Request })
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
