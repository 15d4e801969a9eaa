package auth

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The limit follows the number of processors, which may change while passwords are hashed. Callers must proceed in order.
func TestHashersFollowTheProcessors(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		atOnce := 3
		h := hashers{atOnce: func() int { return atOnce }}
		var mu sync.Mutex
		var begun []int
		for i := range 7 {
			go func() {
				if h.begin(t.Context()) == nil {
					mu.Lock()
					defer mu.Unlock()
					begun = append(begun, i)
				}
			}()
			synctest.Wait()
		}
		expect := func(first int) {
			t.Helper()
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			if slices.Sort(begun); len(begun) != first || begun[first-1] != first-1 {
				t.Fatalf("%v have begun, want the first %d", begun, first)
			}
		}
		expect(3)
		atOnce = 1
		h.end()
		h.end()
		expect(3) // one of the first three callers is still hashing, so no other may begin
		h.end()
		expect(4)
		atOnce = 3
		h.end()
		expect(7)
	})
}

// A caller whose context ends while it waits must not occupy a place.
func TestHashersAfterACallerGaveUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := hashers{atOnce: func() int { return 1 }}
		if err := h.begin(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		gaveUp := make(chan error, 1)
		go func() { gaveUp <- h.begin(ctx) }()
		synctest.Wait()
		cancel()
		if err := <-gaveUp; err == nil {
			t.Error("begin returned no error after its context was canceled")
		}
		h.end()
		if err := h.begin(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
