package main

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
)

// timing is the duration of a package or a test. That of a test does not include its parallel subtests.
type timing struct {
	name    string
	seconds float64
}

// shownTimings is the number of packages, and of tests, that the summary shows.
const shownTimings = 10

// printSlowest shows the slowest packages and tests, and lists all of them in timeFile.
func (r *report) printSlowest() {
	if r.timeFile == "" {
		return
	}
	fmt.Fprint(r.out, r.slowest(shownTimings))
	if err := os.WriteFile(r.timeFile, []byte(r.slowest(math.MaxInt)), 0o644); err != nil {
		fmt.Fprintln(r.out, err)
		return
	}
	fmt.Fprintf(r.out, "All durations are in %s.\n", r.timeFile)
}

func (r *report) slowest(n int) string {
	return "The slowest packages:\n" + longest(r.packageTimes, n) + "The slowest tests:\n" + longest(r.testTimes, n)
}

// longest sorts timings, and returns a line for each of the n longest.
func longest(timings []timing, n int) string {
	slices.SortStableFunc(timings, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	var lines strings.Builder
	for _, t := range timings[:min(n, len(timings))] {
		fmt.Fprintf(&lines, "%7.1f s  %s\n", t.seconds, t.name)
	}
	return lines.String()
}
