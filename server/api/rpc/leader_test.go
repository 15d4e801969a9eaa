package rpc

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestLeaderWatchTimes checks that streams are closed after three consecutive election timeouts without a leader.
func TestLeaderWatchTimes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		leader := true
		set := func(has bool) {
			mu.Lock()
			defer mu.Unlock()
			leader = has
		}
		w := newLeaderWatch(func() bool {
			mu.Lock()
			defer mu.Unlock()
			return leader
		}, time.Second)
		ctx, leave := w.join(t.Context())
		other, leaveOther := w.join(t.Context())
		time.Sleep(500 * time.Millisecond)
		set(false)
		time.Sleep(2 * time.Second) // the checks after 1s and 2s find no leader
		set(true)
		time.Sleep(time.Second)
		set(false)
		time.Sleep(1900 * time.Millisecond) // the check after 3s found a leader, those after 4s and 5s did not
		if ctx.Err() != nil {
			t.Error("closed, although there was a leader in between")
		}
		time.Sleep(time.Second) // the check after 6s is the third one in a row that finds no leader
		synctest.Wait()
		if !errors.Is(context.Cause(ctx), raftnode.ErrNoLeader) ||
			!errors.Is(context.Cause(other), raftnode.ErrNoLeader) {
			t.Errorf("causes %v, %v", context.Cause(ctx), context.Cause(other))
		}
		leave()
		leaveOther()

		// The goroutine that checks for a leader has ended with the last stream. A new stream must start it again.
		ctx, leave = w.join(t.Context())
		time.Sleep(2900 * time.Millisecond)
		if ctx.Err() != nil {
			t.Error("closed too early")
		}
		time.Sleep(200 * time.Millisecond)
		if ctx.Err() == nil {
			t.Error("not closed")
		}
		leave()
	})
}
