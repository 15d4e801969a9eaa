package shrink

import (
	"slices"
	"testing"
	"time"
)

func TestShrinkFindsTheNeededSteps(t *testing.T) {
	all := make([]int, 1000)
	for i := range all {
		all[i] = i
	}
	for _, need := range [][]int{{}, {0}, {999}, {3, 500, 501, 998}} {
		tries := 0
		got := Steps(all, time.Now().Add(time.Minute), func(part []int) bool {
			tries++
			at := 0
			// A list of steps fails if it contains all needed steps in the given order.
			for _, n := range part {
				if at < len(need) && n == need[at] {
					at++
				}
			}
			return at == len(need)
		})
		if !slices.Equal(got, need) {
			t.Errorf("shrink found %v, want %v", got, need)
		}
		if tries > 200 {
			t.Errorf("finding %v took %d tries, want at most 200", need, tries)
		}
	}
}
