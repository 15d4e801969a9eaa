package explore

import (
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
)

// search explores a test with the given requests, which fails if the text of the schedule contains all causes.
func search(seed uint64, writes []bool, causes ...string) (r Result, schedules []string, err error) {
	r, err = Search{Runs: 1000, Seed: seed, Faults: faults.Schedulable[:5], Run: func(s faults.Schedule) (Outcome, error) {
		schedules = append(schedules, s.String())
		if slices.ContainsFunc(causes, func(cause string) bool { return !strings.Contains(s.String(), cause) }) {
			return Outcome{Writes: writes}, nil
		}
		return Outcome{Failure: "failed", Output: s.String()}, nil
	}}.Do()
	return r, schedules, err
}

func TestSmallestSchedule(t *testing.T) {
	writes := []bool{true, false, true, true}
	for _, causes := range [][]string{{"3:lost-answer"}, {"1:late", "4:unavailable"}} {
		for seed := range uint64(20) {
			r, _, err := search(seed, writes, causes...)
			if want := strings.Join(causes, ","); err != nil || r.Schedule.String() != want || r.Outcome.Output != want || !r.Repeats {
				t.Errorf("seed %d: %+v, %v; want %s", seed, r, err, want)
			}
		}
	}
}

func TestSeedRepeatsTheSearch(t *testing.T) {
	writes := []bool{true, false}
	r, first, err := search(1, writes, "2:lost-answer") // a read never loses its answer
	if err != nil || r.Schedule != nil || r.Tried != 5+4+5*4 {
		t.Errorf("%+v, %v", r, err)
	}
	_, again, _ := search(1, writes, "2:lost-answer")
	_, other, _ := search(2, writes, "2:lost-answer")
	if !slices.Equal(first, again) || slices.Equal(first, other) {
		t.Errorf("seed 1: %s\nseed 1: %s\nseed 2: %s", first, again, other)
	}
}

func TestUnsuitableCommands(t *testing.T) {
	if _, _, err := search(1, []bool{true}); err == nil || !strings.Contains(err.Error(), "fails without any fault") {
		t.Error(err)
	}
	if _, _, err := search(1, nil, "1:late"); err == nil || !strings.Contains(err.Error(), "has sent no request") {
		t.Error(err)
	}
}

// TestWorstMoments checks that a long test soon gets each kind of maintenance where it matters.
func TestWorstMoments(t *testing.T) {
	plain := Outcome{Writes: slices.Repeat([]bool{true}, 200), Traits: map[Trait]bool{
		{30, faults.Deletes}: true, {72, faults.Deletes}: true, {72, faults.Watched}: true, {90, faults.Grows}: true,
	}}
	var tried []string
	_, err := Search{Runs: 10, Faults: faults.Schedulable, Run: func(s faults.Schedule) (Outcome, error) {
		tried = append(tried, s.String())
		return plain, nil
	}}.Do()
	for _, want := range []string{"72:gap", "72:restore", "90:nospace", "90:nospace-stored"} {
		if err != nil || !slices.Contains(tried, want) {
			t.Errorf("no %s in %q: %v", want, tried, err)
		}
	}
}
