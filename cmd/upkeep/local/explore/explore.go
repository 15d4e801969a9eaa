package explore

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
)

// Search configures a search.
type Search struct {
	// Runs is the maximum number of schedules to try. Confirming a finding takes further runs. If it is 0,
	// the time is limited instead.
	Runs int
	Seed uint64
	// Faults are the faults that schedules may contain.
	Faults []string
	// Strict means that the user has chosen the faults, and so every failure is a finding.
	Strict bool
	// Run runs the command. An error ends the search.
	Run func(context.Context, Attempt) (Outcome, error)
	// Progress is called for each schedule that was tried, with the result so far. It may be nil.
	Progress func(Result)
}

// Attempt describes a run.
type Attempt struct {
	Test     string   // the ID of a Case, or "" for the whole command
	Skip     []string // the IDs of cases that the whole command leaves out
	Schedule faults.Schedule
	// Limit is the time after which the run has failed. The first run has none.
	Limit time.Duration
}

// Trial is a schedule that was tried.
type Trial struct {
	Test     string
	Schedule faults.Schedule
	Verdict  Verdict
	Cause    diagnosis.Cause
	// Reason explains the verdicts Excused, Unchecked and Unsteady.
	Reason string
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
	// ctx ends the runs. Unlike unlimited, it also ends at the time limit.
	ctx, unlimited context.Context

	kinds  []kind
	first  Outcome
	units  []*unit
	random *rand.Rand
	runs   int
	turns  map[string]int // see rank
}

// Without Runs, a search takes at most shortestSearch, or searchFactor times as long as the tests, if that is longer.
// It combines faults only until it has tried usualRuns schedules.
const shortestSearch, searchFactor, usualRuns = 5 * time.Minute, 20, 50

// Do runs the search. After an error, the result has the schedules that were tried until then.
func (config Search) Do(ctx context.Context) (Result, error) {
	s := &search{Search: config, ctx: ctx, unlimited: ctx, turns: map[string]int{}}
	s.kinds = slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !slices.Contains(s.Faults, k.fault) })
	s.random = rand.New(rand.NewPCG(s.Seed, 0)) //nolint:gosec // the seed must repeat the search
	if err := s.learn(); err != nil {
		return Result{}, err
	}
	if s.Runs == 0 {
		var cancel context.CancelFunc
		s.Limit = max(shortestSearch, searchFactor*s.duration()).Round(time.Second)
		s.ctx, cancel = context.WithTimeout(ctx, s.Limit-s.duration())
		defer cancel()
	}
	err := s.tryAll()
	if s.TimedOut = err != nil && s.ctx.Err() != nil && ctx.Err() == nil; s.TimedOut {
		if err = nil; len(s.Trials) == 0 {
			err = errors.New("the time has run out before there was a verdict; search again with --runs")
		}
	}
	if err == nil && !slices.ContainsFunc(s.Trials, func(t Trial) bool { return t.Verdict != Unexercised }) {
		err = errors.New("none of the chosen faults has affected a request of the command")
	}
	for _, k := range s.kinds {
		counted := KindResult{Fault: k.fault, Lack: k.lack}
		for _, u := range s.units {
			counted.Moments += u.moments[k.fault]
		}
		s.Kinds = append(s.Kinds, counted)
	}
	return s.Result, err
}

func (s *search) tryAll() error {
	err := s.trySingles()
	sends := func(u *unit) bool { return u.plain != nil && len(u.plain.moments) > 0 }
	if err == nil && s.runs == 0 && !slices.ContainsFunc(s.units, sends) {
		if err = s.useWhole(); err == nil {
			err = s.trySingles()
		}
	}
	for _, u := range slices.Clone(s.units) {
		if err == nil {
			err = unlessSetAside(s.tryCombinations(u))
		}
	}
	return err
}

func unlessSetAside(err error) error {
	if errors.Is(err, errSetAside) {
		return nil
	}
	return err
}

// trySingles tries one fault at a time.
func (s *search) trySingles() (err error) {
	for err == nil && (s.Runs == 0 || s.runs < s.Runs) {
		switch u, i := s.next(); {
		case u == nil:
			return nil
		case u.plain == nil:
			err = s.study(u)
		default:
			err = s.tryCandidate(u, i)
		}
		err = unlessSetAside(err)
	}
	return err
}

// mostFaults is the maximum number of faults in a schedule.
const mostFaults = 3

// tryCombinations combines faults that a unit has survived, until there is a finding.
func (s *search) tryCombinations(u *unit) error {
	var pool faults.Schedule
	for _, t := range s.Trials {
		harmless := t.Verdict == Survived || t.Verdict == Waited
		if f := t.Schedule[0]; t.Test == u.id && harmless && u.plain.combines(f.Fault) {
			pool = append(pool, f)
		}
	}
	tried, most := map[string]bool{}, cmp.Or(s.Runs, usualRuns)
	// A short test has fewer schedules than there are runs, so the search ends if the draws only repeat themselves.
	for repeats := 0; s.runs < most && len(s.Findings) == 0 && len(pool) > 1 && repeats < 1000; repeats++ {
		drawn := s.random.Perm(len(pool))[:min(len(pool), 2+s.random.IntN(mostFaults-1))]
		slices.Sort(drawn)
		var schedule faults.Schedule
		for _, i := range drawn {
			if !slices.ContainsFunc(schedule, func(f faults.ScheduledFault) bool { return f.At == pool[i].At }) {
				schedule = append(schedule, pool[i])
			}
		}
		if len(schedule) == 1 || tried[schedule.String()] {
			continue
		}
		if err := s.try(u, schedule); err != nil {
			return err
		}
		repeats, tried[schedule.String()] = 0, true
	}
	return nil
}

const unconfirmed = "could not be confirmed before the search ended"

// try runs a schedule, and adds it to the result.
func (s *search) try(u *unit, schedule faults.Schedule) error {
	s.runs++
	t, err := s.run(u, schedule)
	if err != nil {
		return err
	}
	defer s.suspendLimit()()
	isNew := t.Verdict == Broken && !slices.ContainsFunc(s.Findings, t.sameBug)
	if isNew {
		t.Verdict, err = s.confirm(u, t)
	}
	if isNew && t.Verdict == Broken {
		t, err = s.shrink(u, t)
		s.Findings = append(s.Findings, t)
	}
	if t.Verdict == Unsteady {
		if t.Reason = unconfirmed; err == nil {
			t.Reason = "has not repeated"
			_, err = s.runPlain(u) // the command may have stopped working altogether
		}
	}
	if errors.Is(err, errSetAside) {
		return err
	}
	if s.Trials = append(s.Trials, t); s.Progress != nil {
		s.Progress(s.Result)
	}
	return err
}

// suspendLimit lets runs continue beyond the time limit until resume is called. A failure that the search has met in
// time needs a verdict, and the few runs for it have limits of their own.
func (s *search) suspendLimit() (resume func()) {
	limited := s.ctx
	s.ctx = s.unlimited
	return func() { s.ctx = limited }
}

func (s *search) run(u *unit, schedule faults.Schedule) (Trial, error) {
	o, err := s.Run(s.ctx, Attempt{Test: u.id, Schedule: schedule, Limit: u.limit})
	if err != nil {
		return Trial{}, err
	}
	t := u.plain.judge(schedule, o)
	// A job that reports a full cluster has done its duty, even if the user has asked for this fault.
	if t.Test = u.id; s.Strict && t.Verdict == Excused && schedule[0].Fault != faults.Full {
		t.Verdict, t.Cause.Subject = Broken, t.Reason // one finding for all requests at which the tests stop
		if t.Cause.Rule == diagnosis.Unexplained {
			t.Cause.Text = t.Reason
		}
	}
	return t, nil
}

// shrink removes a fault from the schedule of a trial if the others are enough. Each single fault was survived.
func (s *search) shrink(u *unit, t Trial) (Trial, error) {
	for i := 0; i < len(t.Schedule) && len(t.Schedule) > 2; i++ {
		switch smaller, err := s.run(u, slices.Delete(slices.Clone(t.Schedule), i, i+1)); {
		case err != nil:
			return t, err
		case smaller.Verdict == Broken:
			return smaller, nil
		}
	}
	return t, nil
}

// confirm repeats a broken trial, in turns with runs without faults. It demands more repetitions if no rule explains
// the failure, or if another failure has not repeated.
func (s *search) confirm(u *unit, t Trial) (Verdict, error) {
	repetitions := 2
	if t.Cause.Rule == diagnosis.Unexplained || len(s.with(Unsteady, "")) > 0 {
		repetitions = 4
	}
	for range repetitions {
		if _, err := s.runPlain(u); err != nil {
			return Unsteady, err
		}
		if again, err := s.run(u, t.Schedule); err != nil || again.Verdict != Broken {
			return Unsteady, err
		}
	}
	return Broken, nil
}
