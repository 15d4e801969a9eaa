// Package virtual runs tests in virtual time with [testing/synctest].
//
// Use [Test] instead of synctest.Test. It ends a stuck test with a short report, and works around a crash of the race
// detector. Use [Run] in a bubble instead of t.Run.
package virtual

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/harness/virtualtime"
)

// Test is like [synctest.Test], but a stuck test fails early. With the race detector, Test also limits the process to
// one processor until f returns.
//
// A test is stuck if it waits for something outside of its bubble for 30 s of real time, which stops virtual time. It is
// also stuck if six hours of virtual time and ten seconds of real time pass while its goroutines wait without a timeout
// and no cluster receives a write. To wait that long on purpose, use time.Sleep or one of the cluster's methods that
// wait. When a test is stuck, the process prints the virtual time, the state of the members and the stacks of the test's
// own goroutines, and ends. With -timeout 0, which is useful in a debugger, no test is considered stuck.
//
// The limit to one processor avoids a crash in Go; see https://github.com/golang/go/issues/78156. The race detector still
// finds data races on one processor, because it compares the synchronization between accesses, not their timing.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	defer virtualtime.GuardRaceDetector()()
	w := newWatchdog(t, defaultLimits)
	defer w.leave()
	synctest.Test(t, func(t *testing.T) {
		w.enter()
		f(t)
	})
}

// RaceDetector reports whether the program was built with the race detector, which multiplies its use of memory and time.
const RaceDetector = virtualtime.RaceDetector

// RealTime returns the machine's monotonic clock, even within a test in virtual time. Only differences between two
// values are meaningful.
func RealTime() time.Duration { return virtualtime.Real() }
