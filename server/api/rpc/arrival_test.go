package rpc

import (
	"context"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/lone"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A watch starts at the revision at which its stream arrived, even if its handler starts after a later put was applied.
func TestWatchBeginsWhenItArrives(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := lone.Start(t, nil)
		m.Put("k", "before")
		s := &service{Parts: Parts{Self: m.Self}}
		ctx := s.noteArrival(t.Context(), "/etcdserverpb.Watch/Watch")
		m.Put("k", "after")
		if got := arrivedWith(ctx); got != 2 {
			t.Errorf("the stream arrived at revision %d, want 2", got)
		}
		late := context.WithValue(t.Context(), arrivalKey{}, arrival{2, time.Now().Add(-maxArrivalAge)})
		if got := arrivedWith(late); got != 0 {
			t.Errorf("a late request uses revision %d, want 0", got)
		}
	})
}
