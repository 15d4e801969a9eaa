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

// A watcher that ends loses its queued events. Its client must learn that before a progress notification for the
// stream, because it would otherwise continue after the revision of the notification.
func TestProgressFollowsTheEndOfAWatcherThatLostEvents(t *testing.T) {
	for _, how := range []string{"denied", "denied by the hub", "cancelled"} {
		t.Run(how, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				store := newFakeStore()
				hub := NewHub(store, Config{})
				defer hub.Close()
				s, allowed := hub.NewStream(), true
				mustCreate(t, s, CreateOptions{ID: 7, Key: []byte("a"), Allowed: func() bool { return allowed }})
				mustCreate(t, s, CreateOptions{Key: []byte("b")})
				drain(t, s)
				store.write(hub, op{key: "a"})
				synctest.Wait()
				s.RequestProgress()
				s.RequestProgress()
				switch allowed = how == "cancelled"; how {
				case "denied by the hub":
					hub.CancelDenied()
				case "cancelled":
					s.Cancel(7)
				}
				got := drain(t, s)
				if len(got) != 3 || !got[0].Canceled || !got[1].Progress() || !got[2].Progress() {
					t.Errorf("got %+v, want the cancellation and then two progress notifications", got)
				}
			})
		})
	}
}
