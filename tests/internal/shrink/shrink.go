// Package shrink shortens the input with which a random test has failed.
package shrink

import (
	"slices"
	"time"
)

// Steps returns a shorter list of steps that still fails. It follows Zeller's delta debugging: it removes smaller and
// smaller groups of steps until no single step can be removed, or until the deadline. fails must run each list that it
// receives on new clusters.
func Steps[T any](steps []T, deadline time.Time, fails func(part []T) bool) []T {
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
