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

// The bytes that a client has received quickly do not allow it a longer pause.
func TestStallAfterFastStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(300<<20), &visits{}
		var written atomic.Int64
		var dropped atomic.Bool
		r := <-v.request(t, b, Client{Connection: 1, Disconnect: func() { dropped.Store(true) }, Written: written.Load}, "first", 200<<20)
		r.Send(200 << 20)
		v.request(t, b, Client{Connection: 2}, "second", 200<<20)
		written.Add(150 << 20)
		if time.Sleep(patience); dropped.Load() {
			t.Fatal("disconnected too early")
		}
		if time.Sleep(3 * checkInterval); !dropped.Load() {
			t.Error("the client has stalled and another request waits, but it was not disconnected")
		}
	})
}

// A piece of a compressed copy may be the last of thousands. Its client is not slow while it receives the others.
func TestSparePieceOfSteadyClient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(100<<20), &visits{}
		var written atomic.Int64
		client := Client{Connection: 1, Disconnect: func() { t.Error("disconnected") }, Written: written.Load}
		piece := b.TryReserveSpare(client, 64<<10)
		defer piece.Release()
		piece.Send(64 << 10)
		v.request(t, b, Client{Connection: 2}, "first", 50<<20)
		v.request(t, b, Client{Connection: 3}, "second", 50<<20)
		for range 10 {
			written.Add(3 << 20)
			time.Sleep(time.Second)
		}
	})
}
