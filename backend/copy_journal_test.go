package backend

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestAwaitCopies checks that compactions wait while a copy has too many changed keys to copy
// again. These may still be in the journal or already in the copier's backlog.
func TestAwaitCopies(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		b := open(t, Config{})
		defer closeAndCheck(t, b)
		waits := func(what string, want bool) {
			t.Helper()
			ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
			defer cancel()
			if err := b.AwaitCopies(ctx); errors.Is(err, context.DeadlineExceeded) != want {
				t.Errorf("%s: AwaitCopies returned %v", what, err)
			}
		}
		j := newJournal()
		b.journals.add(j)
		defer b.journals.remove(j)
		j.reading()
		ops := make([]Op, mostTouched)
		for i := range ops {
			ops[i] = Op{Bucket: schema.Key, Key: revKey(i + 2), Delete: true}
		}
		background(t, b, ops[1:])
		waits("there is room for one more", false)
		background(t, b, ops[:1])
		waits("as much is noted as may be", true)
		changed, _ := j.take()
		j.reached(nil, len(changed))
		waits("the copy has taken it", true)
		j.reached(nil, 0)
		waits("the copy has caught up", false)
		j.reached(nil, lastTouched)
		j.ending.Store(true)
		waits("the last step would take too long", true)
	})
}
