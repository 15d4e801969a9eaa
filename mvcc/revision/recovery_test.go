package revision

import (
	"math"
	"testing"
	"time"
)

var (
	someDay   = time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC)
	unsetDate = time.Unix(0, 0)
)

func TestAfter(t *testing.T) {
	clock := OfClock(someDay)
	for name, test := range map[string]struct {
		used int64
		bump uint64
		now  time.Time
		want int64
	}{
		"first recovery":        {7, DefaultBump, someDay, clock},
		"just after another":    {clock - 1, DefaultBump, someDay, clock},
		"ahead of the clock":    {clock, DefaultBump, someDay, clock + DefaultBump},
		"clock is not set":      {7, DefaultBump, unsetDate, 7 + DefaultBump},
		"smaller bump":          {7, 100, someDay, clock},
		"larger bump":           {clock - 1, 2 * DefaultBump, someDay, clock - 1 + 2*DefaultBump},
		"no bump":               {7, 0, someDay, 7},
		"bump beyond the limit": {7, math.MaxUint64, someDay, LastRestored},
		"store at the limit":    {Last, DefaultBump, someDay, Last},
	} {
		if got := After(test.used, test.bump, test.now); got != test.want {
			t.Errorf("%s: got revision %d, want %d", name, got, test.want)
		}
	}
}

func TestProvisionalRevisionWaitsForTheClock(t *testing.T) {
	rev := Provisional(OfClock(someDay))
	later := someDay.Add(UntilClockPasses(rev, someDay))
	if got := After(rev, DefaultBump, later); got != OfClock(later) || later.Sub(someDay) > 11*time.Second {
		t.Errorf("after %v, the revision is %d, and that of the clock %d", later.Sub(someDay), got, OfClock(later))
	}
	for _, now := range []time.Time{unsetDate, someDay.Add(-time.Hour), someDay.Add(time.Hour)} {
		if wait := UntilClockPasses(rev, now); wait != 0 {
			t.Errorf("at %v, a start waits for %v", now, wait)
		}
	}
}

func TestIsOfOtherHistory(t *testing.T) {
	clock := OfClock(someDay)
	for name, test := range map[string]struct {
		rev, current int64
		want         bool
	}{
		"the other side was forced":     {clock, 7, true},
		"both sides were forced":        {clock, OfClock(someDay.Add(-time.Second)), true},
		"both had no clock":             {2 * DefaultBump, DefaultBump + 7, true},
		"the near future":               {clock + 1000, clock, false},
		"the past":                      {7, clock, false},
		"far ahead, without a recovery": {1 << 40, 7, false},
		"beyond the clock":              {1 << 50, 7, false},
		"meant as never":                {math.MaxInt64, clock, false},
	} {
		if got := IsOfOtherHistory(test.rev, test.current, someDay); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
