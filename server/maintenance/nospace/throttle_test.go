package nospace

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// arrive starts a write, and returns the channel for the result of enter once it has entered or is blocked.
func arrive(ctx context.Context, f *inFlight, cost int64) chan error {
	result := make(chan error, 1)
	go func() { result <- f.enter(ctx, cost) }()
	synctest.Wait()
	return result
}

func TestWritesEnterInOrderBelowTheLimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newInFlight(func() int64 { return 100 }, 7*time.Second)
		var results []chan error
		for _, cost := range []int64{60, 60, 1000, 1, 1} {
			results = append(results, arrive(t.Context(), f, cost))
		}
		expect := func(entered int) {
			t.Helper()
			synctest.Wait()
			for i, result := range results {
				if got, want := len(result) == 1, i < entered; got != want {
					t.Fatalf("write %d has entered: %t, want %t", i, got, want)
				}
			}
		}
		expect(2)
		f.leave(60)
		expect(3)
		f.leave(1000)
		expect(5)
		for i, result := range results {
			if err := <-result; err != nil {
				t.Errorf("write %d: %v", i, err)
			}
		}
	})
}

// Behind a write that hangs, the others wait until their deadline or the timeout. They leave nothing behind.
func TestWritesBehindOneThatHangs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newInFlight(func() int64 { return 100 }, 7*time.Second)
		arrive(t.Context(), f, 100)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		first, hurried, last := arrive(t.Context(), f, 100), arrive(ctx, f, 100), arrive(t.Context(), f, 100)
		if err := <-hurried; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the write with a deadline: %v", err)
		}
		for _, result := range []chan error{first, last} {
			if err := <-result; !errors.Is(err, raftnode.ErrTooManyRequests) {
				t.Errorf("a write without a deadline: %v", err)
			}
		}
		f.leave(100)
		if result := arrive(t.Context(), f, 100); len(result) == 0 || <-result != nil {
			t.Error("a write does not enter at once, although no other is in flight")
		}
	})
}
