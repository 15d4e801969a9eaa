// Package wait waits for conditions in tests with real processes. Tests with package cluster use Cluster.Wait instead.
package wait

import (
	"errors"
	"testing"
	"time"
)

const (
	// patience allows for a slow, busy machine.
	patience = 4 * time.Minute
	// The pause after a check grows with the time that the check took, because some checks start processes. It also grows with the
	// time that has been waited, so that a long wait needs few checks.
	shortestPause, longestPause = 10 * time.Millisecond, 500 * time.Millisecond
)

// Until returns when the condition holds. If this takes too long, the test fails with a message that contains goal.
func Until(t testing.TB, goal string, condition func() bool) {
	t.Helper()
	ForSuccess(t, goal, func() error {
		if !condition() {
			return errors.New("the condition does not hold")
		}
		return nil
	})
}

// ForSuccess is like Until, but waits until check returns nil. The message of a failure contains the last error.
func ForSuccess(t testing.TB, goal string, check func() error) {
	t.Helper()
	for begin := time.Now(); ; {
		start := time.Now()
		err := check()
		if err == nil {
			return
		}
		if time.Since(begin) > patience {
			t.Fatalf("timed out after %v: %s: %v", patience, goal, err)
		}
		time.Sleep(min(shortestPause+4*time.Since(start)+time.Since(begin)/10, longestPause))
	}
}
