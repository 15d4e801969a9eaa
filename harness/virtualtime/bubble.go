// Package virtualtime lets a program run in virtual time, and read the real time while it does.
package virtualtime

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Run calls f in a new bubble of package synctest, and returns when all goroutines of the bubble have ended.
//
// This is the only place where the programs use package testing. Go 1.26 has no other way into a bubble: synctest.Test needs a T, and the
// linker refuses references to the function of the runtime that it calls. Nothing is ever reported to this T.
func Run(f func()) {
	defer GuardRaceDetector()()
	synctest.Test(new(testing.T), func(*testing.T) { f() })
}

// guarded counts the bubbles that GuardRaceDetector protects.
var guarded struct {
	sync.Mutex
	bubbles    int
	processors int // GOMAXPROCS before the first bubble
}

// GuardRaceDetector limits a process with the race detector to one processor, until the returned function is called. Call it around a bubble.
//
// This avoids a bug in Go: all timers of a bubble share one context of the race detector. If two of them fire at the same time on two
// processors, they corrupt that context, and the process ends with a SIGSEGV in __tsan::SlotLock. See
// https://github.com/golang/go/issues/78156.
func GuardRaceDetector() (end func()) {
	if !RaceDetector {
		return func() {}
	}
	guarded.Lock()
	defer guarded.Unlock()
	if guarded.bubbles++; guarded.bubbles == 1 {
		guarded.processors = runtime.GOMAXPROCS(1)
	}
	return func() {
		guarded.Lock()
		defer guarded.Unlock()
		if guarded.bubbles--; guarded.bubbles == 0 {
			runtime.GOMAXPROCS(guarded.processors)
		}
	}
}
