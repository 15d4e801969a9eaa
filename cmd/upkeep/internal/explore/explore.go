package explore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
)

// Search configures a search.
type Search struct {
	// Runs is the maximum number of schedules to try. Confirming a finding takes further runs.
	Runs int
	Seed uint64
	// Faults are the faults that schedules may contain.
	Faults []string
	// Strict means that the user has chosen the faults, and so every failure is a finding.
	Strict bool
	// Run runs the command under a schedule. An error ends the search.
	Run func(faults.Schedule) (Outcome, error)
	// Progress is called for each schedule that was tried, with its number. It may be nil.
	Progress func(int, Trial)
}

// Trial is a schedule that was tried.
type Trial struct {
	Schedule faults.Schedule
	Verdict  Verdict
	Cause    diagnosis.Cause
	// Excuse says why a correct program might have failed, too.
	Excuse string
	// Failure is that of the outcome, and Excerpt has a few lines of its output.
	Failure string
	Excerpt []string
}

// sameBug reports whether both trials are broken, and have the same cause.
func (t Trial) sameBug(other Trial) bool {
	return t.Verdict == Broken && other.Verdict == Broken &&
		t.Cause.Rule == other.Cause.Rule && t.Cause.Subject == other.Cause.Subject
}

// search is a search in progress.
type search struct {
	Search
	Result
	plain  *baseline
	random *rand.Rand
	tried  map[string]bool
}

// ErrUnsteady is the error of a search whose command fails only sometimes without faults.
var ErrUnsteady = errors.New("the command is unsteady: without any fault, it has passed and then failed")

// Do runs the search. After an error, the result has the schedules that were tried until then.
func (config Search) Do() (Result, error) {
	s := &search{Search: config, tried: map[string]bool{}}
	s.random = rand.New(rand.NewPCG(s.Seed, 0)) //nolint:gosec // the seed must repeat the search
	err := s.learn()
	if err == nil {
		err = s.trySingles()
	}
	if err == nil {
		err = s.tryCombinations()
	}
	if err == nil && !slices.ContainsFunc(s.Trials, func(t Trial) bool { return t.Verdict != Unexercised }) {
		err = errors.New("none of the chosen faults applies to a request of the command")
	}
	return s.Result, err
}

// learn runs the command without faults.
func (s *search) learn() error {
	first, err := s.Run(nil)
	switch {
	case err != nil:
		return err
	case first.Failure != "":
		return fmt.Errorf("%s\nthe command fails without any fault (%s); repair that first",
			Clip(first.Output), first.Failure)
	case !first.HasRequests():
		return errors.New("the command has sent no request; it must use the endpoints in ETCDCTL_ENDPOINTS, or start " +
			"upkeep local --virtual --json; --env and --base-port offer the cluster in other ways")
	}
	second, err := s.runPlain()
	if err == nil {
		s.plain = newBaseline(first, second)
		s.Advice = s.plain.advice()
	}
	return err
}

// runPlain runs the command without faults, after it has passed once.
func (s *search) runPlain() (Outcome, error) {
	o, err := s.Run(nil)
	if err == nil && o.Failure != "" {
		err = fmt.Errorf("%s\n%w (%s); repair that first", Clip(o.Output), ErrUnsteady, o.Failure)
	}
	return o, err
}

// trySingles tries one fault at a time. The silent ones get up to half of the runs before the others begin.
func (s *search) trySingles() error {
	var silent, others []candidate
	for _, k := range kinds {
		if !slices.Contains(s.Faults, k.fault) {
			continue
		}
		found := k.candidates(s.plain, s.Strict, s.random)
		s.Kinds = append(s.Kinds, KindResult{Fault: k.fault, Moments: len(found), Lack: k.lack})
		if k.silent {
			silent = append(silent, found...)
		} else {
			others = append(others, found...)
		}
	}
	byTurn := func(a, b candidate) int { return a.turn - b.turn }
	slices.SortStableFunc(silent, byTurn)
	head := min(len(silent), (s.Runs+1)/2)
	rest := slices.Concat(silent[head:], others)
	slices.SortStableFunc(rest, byTurn)
	for _, c := range slices.Concat(silent[:head], rest) {
		if len(s.Trials) == s.Runs || s.isSettled(c) {
			continue
		}
		if err := s.try(faults.Schedule{c.ScheduledFault}); err != nil {
			return err
		}
	}
	return nil
}

// isSettled reports whether the fault of a candidate has already broken all watchers or leases that it aims at.
func (s *search) isSettled(c candidate) bool {
	return len(c.targets) > 0 && !slices.ContainsFunc(c.targets, func(target string) bool {
		return !slices.ContainsFunc(s.Trials, func(t Trial) bool {
			return t.Verdict == Broken && t.Schedule[0].Fault == c.Fault && t.Cause.Subject == target
		})
	})
}

// mostFaults is the maximum number of faults in a schedule.
const mostFaults = 3

// tryCombinations combines faults that the command has survived, until there is a finding.
func (s *search) tryCombinations() error {
	var pool faults.Schedule
	for _, t := range s.Trials {
		if f := t.Schedule[0]; t.Verdict == Survived && s.plain.combines(f.Fault) {
			pool = append(pool, f)
		}
	}
	// A short test has fewer schedules than there are runs, so the search ends if the draws only repeat themselves.
	for repeats := 0; len(s.Trials) < s.Runs && len(s.Findings) == 0 && len(pool) > 1 && repeats < 1000; repeats++ {
		drawn := s.random.Perm(len(pool))[:min(len(pool), 2+s.random.IntN(mostFaults-1))]
		slices.Sort(drawn)
		var schedule faults.Schedule
		for _, i := range drawn {
			if !slices.ContainsFunc(schedule, func(f faults.ScheduledFault) bool { return f.At == pool[i].At }) {
				schedule = append(schedule, pool[i])
			}
		}
		if s.tried[schedule.String()] {
			continue
		}
		if err := s.try(schedule); err != nil {
			return err
		}
		repeats = 0
	}
	return nil
}

// try runs a schedule, and adds it to the result.
func (s *search) try(schedule faults.Schedule) error {
	s.tried[schedule.String()] = true
	t, err := s.run(schedule)
	isNew := t.Verdict == Broken && !slices.ContainsFunc(s.Findings, t.sameBug)
	if isNew && err == nil {
		t, err = s.shrink(t)
	}
	if isNew && err == nil {
		t.Verdict, err = s.confirm(t)
	}
	if t.Verdict == Unsteady && err == nil {
		_, err = s.runPlain() // the command may have stopped working altogether
	}
	if err != nil {
		return err
	}
	if isNew && t.Verdict == Broken {
		s.Findings = append(s.Findings, t)
	}
	if s.Trials = append(s.Trials, t); s.Progress != nil {
		s.Progress(len(s.Trials), t)
	}
	return nil
}

func (s *search) run(schedule faults.Schedule) (Trial, error) {
	o, err := s.Run(schedule)
	if err != nil {
		return Trial{}, err
	}
	t := s.plain.judge(schedule, o)
	if s.Strict && t.Verdict == Excused {
		t.Verdict, t.Cause.Subject = Broken, t.Excuse // one finding for all requests at which the tests stop
		if t.Cause.Rule == diagnosis.Unexplained {
			t.Cause.Text = t.Excuse
		}
	}
	return t, nil
}

// shrink removes a fault from the schedule of a trial if the others are enough. Each single fault was survived.
func (s *search) shrink(t Trial) (Trial, error) {
	for i := 0; i < len(t.Schedule) && len(t.Schedule) > 2; i++ {
		smaller, err := s.run(slices.Delete(slices.Clone(t.Schedule), i, i+1))
		if err != nil || smaller.Verdict == Broken {
			return smaller, err
		}
	}
	return t, nil
}

// confirm repeats a broken trial, in turns with runs without faults. It demands more repetitions if no rule explains
// the failure, or if another failure has not repeated.
func (s *search) confirm(t Trial) (Verdict, error) {
	repetitions := 2
	if t.Cause.Rule == diagnosis.Unexplained || len(s.with(Unsteady, "")) > 0 {
		repetitions = 4
	}
	for range repetitions {
		if _, err := s.runPlain(); err != nil {
			return Unsteady, err
		}
		if again, err := s.run(t.Schedule); err != nil || again.Verdict != Broken {
			return Unsteady, err
		}
	}
	return Broken, nil
}
