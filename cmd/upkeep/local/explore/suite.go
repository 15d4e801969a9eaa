package explore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// unit is what a search repeats: one test, or the whole command if its id is "".
type unit struct {
	id   string
	took time.Duration
	// plain is nil until the test has run alone. Until then, its candidates are estimates from the first run.
	plain      *baseline
	candidates []candidate    // those that have not been tried
	moments    map[string]int // the number of all candidates, by their faults
	limit      time.Duration
}

// ErrUnsteady is the error of a search whose command fails only sometimes without faults.
var ErrUnsteady = errors.New("the command is unsteady: without any fault, it has passed and then failed")

// errSetAside means that a test has failed without faults. The search continues with the others.
var errSetAside = errors.New("the test was set aside")

var errNoRequest = errors.New("the command has sent no request\n" +
	"if its tests were skipped or use another address, offer the cluster with --env NAME or --base-port PORT\n" +
	"if they start etcd with embed or in a container, begin the helper that does so with these lines:\n" +
	"    if list := os.Getenv(\"ETCDCTL_ENDPOINTS\"); list != \"\" {\n" +
	"        return strings.Split(list, \",\")\n" +
	"    }")

// learn runs the whole command without faults, and divides it into units. If a test ends its program, as a panic does,
// learn runs the command again without the tests that have failed, to find the later ones.
func (s *search) learn() (err error) {
	if s.first, err = s.Run(s.ctx, Attempt{}); err != nil {
		return err
	}
	for run, skipped := s.first, 0; run.Crashed; {
		var failed []string
		for _, c := range s.first.Cases {
			if c.Failed {
				failed = append(failed, c.ID)
			}
		}
		if len(failed) == skipped {
			return fmt.Errorf("%s\nthe command ends before all its tests have run; repair that first", Clip(run.Output))
		}
		if run, err = s.Run(s.ctx, Attempt{Skip: failed}); err != nil {
			return err
		}
		skipped = len(failed)
		s.first.add(run)
	}
	for _, c := range s.first.Cases {
		// The runner may take a moment to report a test, whose requests then seem to belong to an earlier one.
		if c.Failed {
			s.SetAside = append(s.SetAside, Aside{c.ID, "fails without faults"})
		} else if s.first.during(c.Begin.Add(-promptly), c.End).HasRequests() {
			u := &unit{id: c.ID, took: c.End.Sub(c.Begin)}
			s.aimAt(u, estimate(s.first.during(c.Begin, c.End)))
			s.units = append(s.units, u)
		}
	}
	slices.SortStableFunc(s.units, func(a, b *unit) int { return cmp.Compare(a.took, b.took) })
	return nil
}

// duration returns how long the tests of the first run have taken, without their build.
func (s *search) duration() time.Duration {
	if cases := s.first.Cases; len(cases) > 0 {
		return slices.MaxFunc(cases, func(a, b Case) int { return a.End.Compare(b.End) }).End.Sub(cases[0].Begin)
	}
	return s.first.Took
}

// useWhole makes the whole command the only unit, because no test can be explored alone.
func (s *search) useWhole() error {
	switch {
	case s.first.Failure != "" && !s.first.HasRequests():
		return fmt.Errorf("%s\nthe command fails without any fault (%s)\n%w",
			Clip(s.first.Output), s.first.Failure, errNoRequest)
	case s.first.Failure != "":
		return fmt.Errorf("%s\nthe command fails without any fault (%s); repair that first",
			Clip(s.first.Output), s.first.Failure)
	case !s.first.HasRequests():
		return errNoRequest
	}
	s.units, s.SetAside = []*unit{{}}, nil
	s.AsWhole = true
	return s.study(s.units[0])
}

// limitAfter returns the time after which a run has failed, given the time that it takes without faults.
func limitAfter(took time.Duration) time.Duration { return 30*time.Second + 3*took }

// study runs a unit alone and without faults, and determines its candidates.
func (s *search) study(u *unit) error {
	u.limit = limitAfter(s.first.Took)
	o, err := s.runPlain(u)
	if err != nil {
		return err
	}
	if u.id != "" && s.runs == 0 && slices.ContainsFunc(o.Cases, func(c Case) bool { return c.ID != u.id }) {
		s.units = nil // the command line overrides the choice of a test
		return errSetAside
	}
	if u.limit = limitAfter(o.Took); u.id == "" {
		u.plain = newBaseline(s.first, s.first, o)
	} else {
		u.plain = newBaseline(s.first, o)
	}
	s.aimAt(u, u.plain)
	for _, c := range u.plain.advice() {
		if _, known := find(s.Advice, c.Rule); !known {
			s.Advice = append(s.Advice, c)
		}
	}
	return nil
}

// aimAt replaces the candidates of a unit.
func (s *search) aimAt(u *unit, b *baseline) {
	u.candidates, u.moments = nil, map[string]int{}
	for _, k := range s.kinds {
		found := k.candidates(b, s.Strict, s.random)
		u.candidates, u.moments[k.fault] = append(u.candidates, found...), len(found)
	}
}

// runPlain runs a unit without faults, after it has passed once. If a test fails, all its results are dropped.
func (s *search) runPlain(u *unit) (Outcome, error) {
	o, err := s.Run(s.ctx, Attempt{Test: u.id, Limit: u.limit})
	switch {
	case err != nil || o.Failure == "":
		return o, err
	case u.id == "":
		return o, fmt.Errorf("%s\n%w (%s); repair that first", Clip(o.Output), ErrUnsteady, o.Failure)
	case u.plain == nil:
		s.SetAside = append(s.SetAside, Aside{u.id, "fails when it runs alone"})
	default:
		s.SetAside = append(s.SetAside, Aside{u.id, "fails only sometimes without faults"})
	}
	own := func(t Trial) bool { return t.Test == u.id }
	s.Trials, s.Findings = slices.DeleteFunc(s.Trials, own), slices.DeleteFunc(s.Findings, own)
	s.units = slices.DeleteFunc(s.units, func(other *unit) bool { return other == u })
	return o, errSetAside
}
