package watch

import (
	"testing"
	"testing/synctest"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The events that are queued when a permission is revoked are not delivered, even if nobody calls CancelDenied.
func TestDeniedWatcher(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		store := newFakeStore()
		hub := NewHub(store, Config{})
		defer hub.Close()
		s, allowed := hub.NewStream(), true
		mustCreate(t, s, CreateOptions{Key: []byte("a"), Allowed: func() bool { return allowed }})
		drain(t, s)
		store.write(hub, op{key: "a"})
		store.write(hub, op{key: "a"})
		synctest.Wait()
		allowed = false
		if got := drain(t, s); len(got) != 1 || !got[0].Canceled || !got[0].Denied {
			t.Errorf("got %+v, want only the cancellation", got)
		}
	})
}
