package autocompact

import (
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The example of the package comment has the same ages, whatever the clock of the second leader shows.
func TestAgesDoNotDependOnTheSkew(t *testing.T) {
	for _, skew := range []time.Duration{0, 11 * time.Minute, -11 * time.Minute, 1000 * time.Hour, -1000 * time.Hour} {
		virtual.Test(t, func(t *testing.T) {
			var r Record
			clock := func() time.Time { return time.Now().Add(skew) }
			check := func(want ...float64) {
				t.Helper()
				var minutes []float64
				for _, s := range r.Dated(clock()) {
					minutes = append(minutes, clock().Sub(s.Time).Minutes())
				}
				if !slices.Equal(minutes, want) {
					t.Errorf("with a skew of %v, the ages are %v, want %v", skew, minutes, want)
				}
			}
			r.Add(Sample{time.Now().Add(-6 * time.Minute), 1}, 2, time.Time{})
			r.Add(Sample{time.Now(), 2}, 2, time.Time{})
			time.Sleep(6 * time.Minute)
			r.Add(Sample{clock(), 3}, 3, time.Time{})
			time.Sleep(time.Minute)
			check(13, 7, 1)
			r.Add(Sample{clock(), 4}, 3, r.Stamp(clock(), r.Last(clock())))
			check(1, 0)
		})
	}
}
