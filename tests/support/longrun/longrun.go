package longrun

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// parts returns the share of each test, in percent.
func parts() map[string]int {
	return map[string]int{
		"TestProcesses":         7,
		"TestMixedProcesses":    5,
		"TestKillAtEveryStep":   5,
		"TestSimulation":        14,
		"TestAnyFullDatabase":   2,
		"TestAnyFullDisk":       4,
		"TestRandomRepository":  2,
		"TestSweep":             3,
		"TestWritesThatFit":     3,
		"TestSearch":            4,
		"TestSoak":              12,
		"TestStalledStages":     2,
		"TestMixedCluster":      4,
		"TestWayBack":           1,
		"TestKillNine":          6,
		"TestSameAnswersAsEtcd": 4,
		"TestSameUsersAsEtcd":   4,
		"TestLog":               4,
		"TestKilledMember":      4,
		"TestCheckPerf":         10, // runs for one minute, regardless of the total time
	}
}

// Length returns the duration of the test: its share of UPKEEP_TEST_SECONDS, but at least the given minimum. If
// UPKEEP_TEST_SECONDS is not set, it returns the minimum, or half of it with `go test -short`.
func Length(t testing.TB, minimum time.Duration) time.Duration {
	t.Helper()
	test, _, _ := strings.Cut(t.Name(), "/")
	part, known := parts()[test]
	if !known {
		t.Fatalf("longrun: %s has no share of the time: add it to parts in tests/support/longrun", test)
	}
	total, given := seconds(t)
	if !given && testing.Short() {
		return minimum / 2
	}
	if !given {
		return minimum
	}
	return max(minimum, time.Duration(total*float64(part)/100*float64(time.Second)))
}

// Asked reports whether UPKEEP_TEST_SECONDS is set, that is, whether this is a long run.
func Asked(t testing.TB) bool {
	t.Helper()
	_, given := seconds(t)
	return given
}

func seconds(t testing.TB) (n float64, given bool) {
	t.Helper()
	text := os.Getenv("UPKEEP_TEST_SECONDS")
	if text == "" {
		return 0, false
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= 0 && n <= 1e8) {
		t.Fatalf("UPKEEP_TEST_SECONDS is %q, which is not a number of seconds", text)
	}
	return n, true
}

// Seed returns the first seed of a random test. In `make test`, the seed is always 1, so that the test makes the same
// random choices each time, unless def names another one. A long run looks for new faults, so it gets a new seed.
//
// If UPKEEP_TEST_SEED is set, Seed returns its value and true. The test should then use only this seed.
func Seed(t testing.TB, def ...uint64) (seed uint64, given bool) {
	t.Helper()
	text := os.Getenv("UPKEEP_TEST_SEED")
	switch {
	case text == "" && Asked(t):
		return uint64(time.Now().UnixNano()), false
	case text == "" && len(def) > 0:
		return def[0], false
	case text == "":
		return 1, false
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("UPKEEP_TEST_SEED is %q, which is not a non-negative integer", text)
	}
	return seed, true
}

// Only skips the test unless this is a long run. It moves a test from the gate of CI to the full run.
func Only(t testing.TB) {
	t.Helper()
	if !Asked(t) {
		t.Skip("is part of the full run")
	}
}
