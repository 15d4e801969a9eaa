// Package shrink shortens the input with which a random test has failed.
package shrink

import (
	"context"
	"slices"
)

// Steps returns a shorter list of steps that still fails. It follows Zeller's delta debugging: it removes smaller and
// smaller groups of steps until no single step can be removed, or until ctx ends. fails must run each list that it
// receives on new clusters.
func Steps[T any](ctx context.Context, steps []T, fails func(part []T) bool) []T {
	for size := (len(steps) + 1) / 2; len(steps) > 0; size = (size + 1) / 2 {
		before := len(steps)
		for end := len(steps); end > 0 && ctx.Err() == nil; end -= size {
			if fewer := slices.Delete(slices.Clone(steps), max(0, end-size), end); fails(fewer) {
				steps = fewer
			}
		}
		if size == 1 && len(steps) == before {
			break
		}
	}
	return steps
}
