package budget

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The memory of a compressed response, or of one in a single buffer, is released only at its end. Its client is not slow for that reason.
func TestResponseInOnePart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(100<<20), &visits{}
		var written atomic.Int64
		var dropped atomic.Bool
		r := <-v.request(t, b, Client{Connection: 1, Disconnect: func() { dropped.Store(true) }, Written: written.Load}, "first", 80<<20)
		r.Send(80 << 20)
		v.request(t, b, Client{Connection: 2}, "second", 80<<20)
		for range 10 {
			written.Add(3 << 20)
			time.Sleep(time.Second)
		}
		if dropped.Load() {
			t.Fatal("disconnected although it received 3 MiB per second")
		}
		time.Sleep(15 * time.Second)
		if !dropped.Load() {
			t.Error("the client has stalled and another request waits, but it was not disconnected")
		}
	})
}
