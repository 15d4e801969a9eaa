package inspect

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func ignore(int) error { return nil }

// TestOneReadsForAll: only one caller reads at a time. Other callers with the same request receive the same partial answers and the same
// final answer.
func TestOneReadsForAll(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShared[int]()
		var mu sync.Mutex
		reads, reading := 0, false
		read := func(report func(int) error) (int, error) {
			mu.Lock()
			if reading {
				t.Error("two callers read at the same time")
			}
			reads++
			reading = true
			answer := 10 * reads
			mu.Unlock()
			for i := range 5 {
				time.Sleep(time.Second)
				if err := report(answer + i); err != nil {
					return 0, err
				}
			}
			mu.Lock()
			defer mu.Unlock()
			reading = false
			return answer + 9, nil
		}
		var callers sync.WaitGroup
		ask := func(request string, after time.Duration, want int) {
			callers.Go(func() {
				time.Sleep(after)
				var parts []int
				got, err := s.ask(t.Context(), request, func(part int) error { parts = append(parts, part); return nil }, read)
				if err != nil || got != want {
					t.Errorf("%s after %v: %d, %v, want %d", request, after, got, err, want)
				}
				if request == "a" && (len(parts) < 2 || !slices.IsSorted(parts)) {
					t.Errorf("%s after %v: parts %v", request, after, parts)
				}
			})
		}
		ask("a", 0, 19)
		ask("a", 1500*time.Millisecond, 19)
		ask("b", 7*time.Second, 29)
		ask("b", 8*time.Second, 29)
		ask("b", 15*time.Second, 39) // too late for the previous answer
		callers.Wait()
		if reads != 3 {
			t.Errorf("read was called %d times", reads)
		}
	})
}

// TestSlowReceiverDelaysNoOtherCaller: a client that does not receive its partial answers must not delay other callers.
func TestSlowReceiverDelaysNoOtherCaller(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShared[int]()
		stalled := make(chan struct{})
		read := func(report func(int) error) (int, error) {
			for i := range 10 {
				time.Sleep(time.Second)
				if err := report(i); err != nil {
					return 0, err
				}
			}
			return 10, nil
		}
		var slow sync.WaitGroup
		slow.Go(func() {
			if _, err := s.ask(t.Context(), "slow", func(int) error { <-stalled; return nil }, read); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 21*time.Second)
		defer cancel()
		if got, err := s.ask(ctx, "other", ignore, read); err != nil || got != 10 {
			t.Errorf("%d, %v", got, err)
		}
		close(stalled)
		slow.Wait()
	})
}

// TestFailedReadsEndTheTurn: after a failed read, the next caller reads on its own.
func TestFailedReadsEndTheTurn(t *testing.T) {
	s := newShared[int]()
	broken := errors.New("broken")
	if _, err := s.ask(t.Context(), "a", ignore, func(func(int) error) (int, error) { return 0, broken }); err != broken {
		t.Error(err)
	}
	if got, err := s.ask(t.Context(), "a", ignore, func(func(int) error) (int, error) { return 1, nil }); got != 1 || err != nil {
		t.Error(got, err)
	}
	s.turn <- struct{}{}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.ask(ctx, "a", ignore, nil); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
