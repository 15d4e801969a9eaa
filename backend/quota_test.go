package backend

import (
	"strings"
	"testing"
)

// TestRoomOfAFullDatabase checks that a task which begins close to the quota stops writes only when they have used half
// of the remaining space.
func TestRoomOfAFullDatabase(t *testing.T) {
	const quota = 8 << 20
	b := open(t, Config{NoSync: true, Quota: func() int64 { return quota }})
	defer closeAndCheck(t, b)
	for i := 2; b.Sizes().File < quota*96/100; i++ {
		if put(b, i, strings.Repeat("v", 1000)); i%50 == 0 {
			flush(t, b)
		}
	}
	flush(t, b)
	left := quota - b.Sizes().File
	_, done := b.Freeing()
	if !b.AwaitRoom(t.Context(), left/4, 0) || b.AwaitRoom(t.Context(), left*9/10, 0) {
		t.Errorf("%d bytes are left below the quota, and writes may use %d", left, b.quotaHeadroom())
	}
	if done(t.Context()); !b.AwaitRoom(t.Context(), left*9/10, 0) {
		t.Error("a write waits although no task will free pages")
	}
}
