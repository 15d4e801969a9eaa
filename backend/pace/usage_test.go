package pace

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestUsedIdleProcessor(t *testing.T) {
	const ms = time.Millisecond
	before := usage{at: time.Now(), thread: time.Second, process: time.Minute}
	for name, test := range map[string]struct {
		thread, process time.Duration // in a chunk of 10 ms
		processors      int
		want            bool
	}{
		"light load":              {10 * ms, 12 * ms, 2, true},
		"heavy load":              {10 * ms, 17 * ms, 2, false},
		"many processors":         {10 * ms, 70 * ms, 8, true},
		"one processor":           {10 * ms, 10 * ms, 1, false},
		"has waited for the disk": {6 * ms, 7 * ms, 2, false},
		"on a busier thread":      {time.Second, 12 * ms, 2, false},
	} {
		after := usage{before.at.Add(10 * ms), before.thread + test.thread, before.process + test.process}
		if got := after.usedIdleProcessor(before, test.processors); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
	// Members that share a process cannot tell whose time it is, and a simulation must not depend on it.
	if g := New(false); g.usage() != (usage{}) || g.usage().usedIdleProcessor(usage{}, 8) {
		t.Error("a governor without its own process looks at the processor time")
	}
}

// A limit that is set or lifted while the member runs takes effect, but does not cost a read for each chunk.
func TestFollowsCPULimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		g.hasProcessors = true
		limited := false
		g.cpuLimit.read = func() bool { return limited }
		isLimited := func() bool { return g.usage() == usage{} }
		if isLimited() {
			t.Fatal("starts with a limit")
		}
		for _, limited = range []bool{true, false} {
			if isLimited() == limited {
				t.Errorf("the limit was read again at once, and is %v", limited)
			}
			time.Sleep(cpuLimitInterval)
			if isLimited() != limited {
				t.Errorf("has not noticed that the limit is %v", limited)
			}
		}
	})
}
