package shrink

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// Leaving out one step can make another one unnecessary, or necessary. So the results here are random.
func TestEachRemainingStepIsNeeded(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		steps := rng.Perm(rng.IntN(20))
		known := map[string]bool{fmt.Sprint(steps): true}
		fails := func(part []int) bool {
			if _, ok := known[fmt.Sprint(part)]; !ok {
				known[fmt.Sprint(part)] = rng.IntN(4) == 0
			}
			return known[fmt.Sprint(part)]
		}
		left := Steps(t.Context(), steps, fails)
		if !known[fmt.Sprint(left)] {
			t.Fatalf("seed %d: %v does not fail", seed, left)
		}
		for i := range left {
			if fails(slices.Delete(slices.Clone(left), i, i+1)) {
				t.Fatalf("seed %d: %v is not needed in %v", seed, left[i], left)
			}
		}
	}
}

func TestShrinkFindsTheNeededSteps(t *testing.T) {
	all := make([]int, 1000)
	for i := range all {
		all[i] = i
	}
	for _, need := range [][]int{{}, {0}, {999}, {3, 500, 501, 998}} {
		tries := 0
		got := Steps(t.Context(), all, func(part []int) bool {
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
