package compat

import (
	"slices"
	"testing"
	"time"
)

// shrink returns a shorter list of steps that still fails. It follows Zeller's delta debugging: it removes smaller and
// smaller groups of steps until no single step can be removed, or until the deadline. fails must run each list that it
// receives on new clusters.
func shrink[T any](steps []T, deadline time.Time, fails func(part []T) bool) []T {
	for size := (len(steps) + 1) / 2; size > 0; {
		left := false
		for from := 0; from < len(steps); {
			part := slices.Concat(steps[:from], steps[min(from+size, len(steps)):])
			if time.Now().After(deadline) {
				return steps
			}
			if len(part) < len(steps) && fails(part) {
				steps, left = part, true
			} else {
				from += size
			}
		}
		if size == 1 && !left {
			break
		}
		size = max(1, min(size/2, (len(steps)+1)/2))
		if len(steps) == 0 {
			break
		}
	}
	return steps
}

func TestShrinkFindsTheNeededSteps(t *testing.T) {
	all := make([]int, 1000)
	for i := range all {
		all[i] = i
	}
	for _, need := range [][]int{{}, {0}, {999}, {3, 500, 501, 998}} {
		tries := 0
		got := shrink(all, time.Now().Add(time.Minute), func(part []int) bool {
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
