package overlap

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Three steps take a second each, and so does the preparation of each.
func TestStepsOverlapOnlyIfAllowed(t *testing.T) {
	for allowed, want := range map[bool]time.Duration{true: 4 * time.Second, false: 6 * time.Second} {
		virtual.Test(t, func(t *testing.T) {
			s, began := Stage{Allowed: func() bool { return allowed }}, time.Now()
			var order []int
			for i := range 3 {
				time.Sleep(time.Second)
				_ = s.Do(func() error { // Wait returns the error
					time.Sleep(time.Second)
					order = append(order, i)
					return nil
				})
			}
			if err := s.Wait(); err != nil || time.Since(began) != want || !slices.Equal(order, []int{0, 1, 2}) {
				t.Errorf("allowed %v: steps %v took %v (%v), want %v", allowed, order, time.Since(began), err, want)
			}
		})
	}
}

func TestErrorEndsTheStage(t *testing.T) {
	for _, allowed := range []bool{true, false} {
		s, full := Stage{Allowed: func() bool { return allowed }}, errors.New("the disk is full")
		_ = s.Do(func() error { return full }) // may return before the step fails
		err := s.Do(func() error { t.Error("a step ran after an error"); return nil })
		if err != full || s.Wait() != full {
			t.Errorf("allowed %v: Do returned %v, and Wait %v", allowed, err, s.Wait())
		}
	}
}
