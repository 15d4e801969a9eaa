package rpc

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// withBudget returns a service that can only reserve memory.
func withBudget(bytes int64) *service { return &service{Parts: Parts{Budget: budget.New(bytes)}} }

func TestCompressedCopiesCount(t *testing.T) {
	s := withBudget(1 << 20)
	release := s.reserveSpare(t.Context(), 600<<10)
	if release == nil || s.reserveSpare(t.Context(), 600<<10) != nil {
		t.Fatal("exactly one of two copies must fit")
	}
	if release(); s.Budget.Stats().Answers != 0 {
		t.Error("the memory was not released")
	}
}

// Compressed copies must not use up the memory that small responses may take while requests wait.
func TestCompressedCopiesDelayNobody(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := withBudget(100 << 20)
		defer s.reserveSpare(t.Context(), 30<<20)()
		go s.Budget.Reserve(t.Context(), budget.Client{}, 80<<20)
		synctest.Wait()
		if s.Budget.TryReserve(budget.Client{}, 64<<10) == nil {
			t.Error("a small response has to wait")
		}
		if s.reserveSpare(t.Context(), 1) != nil {
			t.Error("a copy got memory while a request waits")
		}
	})
}

// A low estimate makes a member read a large range again only if memory is short.
func TestLowEstimate(t *testing.T) {
	const size = 500_000
	for total, want := range map[int64]int{20 << 20: 2, 1 << 20: 4} {
		s := withBudget(total)
		reads := 0
		read := func(_ context.Context, maxBytes int64) (int64, error) {
			reads++
			if size > maxBytes {
				return 0, &mvcc.TooLargeError{Estimate: size - size/3}
			}
			return size, nil
		}
		must(s.readWithin(t.Context(), access{}, 1, reading{read: read}))(t).Release()
		if used := s.Budget.Stats().Answers; reads != want || used != 0 {
			t.Errorf("budget of %d bytes: %d reads, want %d; %d bytes are still in use", total, reads, want, used)
		}
	}
}

// Many requests may arrive together, and all of them are read before the first response is sent. This must not use too
// much memory, either.
func TestManySmallReads(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := withBudget(4 << 20)
		done := make(chan struct{})
		var unreserved atomic.Int64
		read := func(_ context.Context, maxBytes int64) (int64, error) {
			if maxBytes == largeBytes { // a read with a reservation has a higher limit
				unreserved.Add(1)
			}
			<-done
			return 1, nil
		}
		var clients sync.WaitGroup
		for range 30 {
			clients.Go(func() {
				reserved, err := s.readWithin(t.Context(), access{}, 1, reading{read: read})
				if err != nil {
					t.Error(err)
				}
				reserved.Release()
			})
		}
		synctest.Wait()
		// The other requests are treated like large ones: each reserves memory, and needs a processor.
		stats := s.Budget.Stats()
		if n := unreserved.Load(); n != stats.Total/10/largeBytes || stats.Answers == 0 {
			t.Errorf("%d responses are read without a reservation, want a tenth of the budget: %+v", n, stats)
		}
		close(done)
		clients.Wait()
	})
}
