package grpcserver

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The calls of a connection share a timer. Each of them still ends at its own deadline, in whichever order they have arrived.
func TestDeadlinesInAnyOrder(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		for i, timeout := range []string{"3S", "1S", "4S", "2S", "0S"} {
			w.headers(uint32(2*i+1), fieldsOf("Wait", timeoutField, timeout))
			w.WriteData(uint32(2*i+1), true, prefixOf(0))
		}
		w.take()
		w.call(11, "Wait", 0) // has no deadline
		w.WriteRSTStream(3, http2.ErrCodeCancel)
		for _, want := range []string{"", "status 7 4", "status 1 4", "status 5 4", ""} {
			time.Sleep(time.Second)
			w.expect(t, want)
		}
		if running := h.running.Load(); running != 1 {
			t.Errorf("%d handlers run, want only the one without a deadline", running)
		}
	})
}

// Many calls with different deadlines end in a few rounds, and only a little late.
func TestManyDeadlines(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		const calls = 500
		ended := make(chan time.Time, calls)
		h.custom = func(s grpc.ServerStream) error {
			<-s.Context().Done()
			ended <- time.Now()
			return nil
		}
		w, start := h.wire(), time.Now()
		for i := range uint32(calls) {
			w.headers(2*i+1, fieldsOf("Custom", timeoutField, fmt.Sprint(1_000_000+i, "u")))
		}
		rounds := map[time.Duration]bool{}
		for range calls {
			rounds[(<-ended).Sub(start)] = true
		}
		if len(rounds) != 2 || !rounds[time.Second] || !rounds[time.Second+calls*expiryPause] {
			t.Errorf("the calls ended at %d different times, want two", len(rounds))
		}
	})
}

func TestDerivedContexts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		parent := &callContext{Context: context.Background()}
		before := runtime.NumGoroutine()
		var children []context.Context
		for range 100 {
			child, cancel := context.WithCancel(parent)
			defer cancel()
			children = append(children, child)
			_, cancelAtOnce := context.WithCancel(parent)
			cancelAtOnce()
		}
		entries := 0
		for c := parent.children; c != nil; c = c.next {
			entries++
		}
		if started := runtime.NumGoroutine() - before; started > 50 || entries != len(children) {
			t.Errorf("%d open contexts need %d goroutines and %d entries", len(children), started, entries)
		}

		parent.cancel(context.DeadlineExceeded)
		parent.cancel(context.Canceled)
		late, cancel := context.WithCancel(parent)
		defer cancel()
		called := false
		parent.AfterFunc(func() { called = true })
		synctest.Wait()
		if !called {
			t.Error("AfterFunc has ignored that the context has already ended")
		}
		for _, ctx := range append(children, parent, late) {
			<-ctx.Done()
			if ctx.Err() != context.DeadlineExceeded || context.Cause(ctx) != context.DeadlineExceeded {
				t.Fatalf("the error is %v, and its cause %v", ctx.Err(), context.Cause(ctx))
			}
		}
	})
}

// Functions can be stopped in any order. The end of the context calls exactly the others.
func TestStoppedFunctions(t *testing.T) {
	for _, stopped := range [][]int{{0}, {1}, {3}, {1, 2}, {2, 1}, {3, 2}, {0, 3}, {1, 3, 0, 2}} {
		ctx := &callContext{Context: context.Background()}
		var stops [4]func() bool
		var called [4]bool
		for i := range stops {
			stops[i] = ctx.AfterFunc(func() { called[i] = true })
		}
		for _, i := range stopped {
			if !stops[i]() || stops[i]() {
				t.Errorf("%v: only the first stop of function %d must succeed", stopped, i)
			}
		}
		ctx.cancel(context.Canceled)
		for i, stop := range stops {
			if late := stop(); late || called[i] == slices.Contains(stopped, i) {
				t.Errorf("%v: function %d: called %t, stopped after the end %t", stopped, i, called[i], late)
			}
		}
	}
}
