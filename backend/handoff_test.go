package backend

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// TestFrozenDuringBackgroundStaysVisible checks that a batch that is frozen while background operations
// are being written is visible in every view, both before and after these operations are durable.
func TestFrozenDuringBackgroundStaysVisible(t *testing.T) {
	b := open(t, Config{BatchLimit: 4})
	defer closeAndCheck(t, b)
	ctx, cancel := context.WithCancel(context.Background())
	var background sync.WaitGroup
	background.Go(func() {
		for ctx.Err() == nil {
			_, err := b.Background(ctx, []Op{{Bucket: schema.Meta, Key: []byte("chunk"), Value: []byte("done")}})
			if err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
				return
			}
		}
	})
	for main := 2; main < 3000 && !t.Failed(); main++ {
		put(b, main, "v")
		v := b.View()
		for seen := max(2, main-10); seen <= main; seen++ {
			if v.Get(revKey(seen)) == nil {
				t.Errorf("revision %d is not in a view taken after revision %d was applied", seen, main)
			}
		}
		v.Close()
	}
	cancel()
	background.Wait()
}
