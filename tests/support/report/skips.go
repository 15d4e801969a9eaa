package main

import (
	"slices"
	"strings"
)

// The two sets of tests; see CONTRIBUTING.md.
const gate, full = "gate", "full"

// notTests are the reasons of functions that only look like tests, and of cases that cannot exist. They may be skipped
// in both sets.
var notTests = []string{
	// These functions serve other tests, or people.
	"runs only as a child process",
	"records only with -record",
	"run with -rewrite to take the screenshots",
	"UPKEEP_HISTORY is not set",
	// These tests are about a feature that only some file systems have.
	"this file system has no holes",
	// A test of this very skip.
	"cluster: UPKEEP_ETCD is set, but only Upkeep can run inside a test; package upkeeptest can run etcd",
	// These scripts run only on Upkeep.
	"The script waits for more than an hour, which takes too long in real time.",
	"etcd can restore a snapshot only at its newest revision.",
}

// leftToTheFullRun are the reasons of tests that the gate may skip, and that the full run must not.
var leftToTheFullRun = []string{
	"is part of the full run",
	"UPKEEP_DIST is not set; run make test-dist",
	"this is not a checkout, or the file has uncommitted changes",
}

// ofOtherSuites are the beginnings of the reasons in the suites of other projects, which only the full run has.
var ofOtherSuites = []string{
	"the suite has skipped this test",
	"the test has failed without starting a server",
	"the test has failed, but depends on timing",
}

// judgeSkips forgets the skips of tests that have run in another stage. In a strict run, each of the others is a
// failure unless its reason is listed. judgeSkips returns the number of these failures.
func (r *report) judgeSkips() (failures int) {
	r.skips = slices.DeleteFunc(r.skips, func(s skip) bool { return r.ran[s.name] })
	for _, s := range r.skips {
		if r.set != "" && !maySkip(r.set, s.reason) {
			failures++
			r.failures = append(r.failures, failure{s.name, "    The test was skipped: " + s.reason + "\n" +
				"    Provide what it needs, or list the reason in tests/support/report/skips.go.\n"})
		}
	}
	return failures
}

func maySkip(set, reason string) bool {
	listed := slices.Concat(notTests, leftToTheFullRun)
	if set == full {
		listed = slices.Concat(notTests, ofOtherSuites)
	}
	return slices.ContainsFunc(listed, func(start string) bool { return strings.HasPrefix(reason, start) })
}
