package grpcserver

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// begin starts a call, and sends the prefix of a message of the given size.
func (w *wire) begin(stream uint32, method string, size int) {
	w.headers(stream, fieldsOf(method))
	w.WriteData(stream, false, prefixOf(size))
}

// fill sends a part of a message.
func (w *wire) fill(stream uint32, size int) {
	for part := range slices.Chunk(make([]byte, size), frameBytes) {
		w.WriteData(stream, false, part)
	}
}

func (w *wire) expectAmong(t *testing.T, want string) {
	t.Helper()
	if got := w.take(); !strings.Contains(got, want) {
		t.Fatalf("the client received\n%.500s\nwhich lacks\n%s", got, want)
	}
}

// Behind a proxy, a request with memory receives nothing as long as others wait for this memory.
func TestSilentRequests(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		const size = 300 << 10
		w, other := h.wire(), h.wire()
		w.begin(1, "Wait", size)
		w.take()
		time.Sleep(10 * time.Second)
		w.expect(t, "") // no request waits

		w.fill(1, 1)
		w.begin(3, "Wait", size)
		for range 10 {
			time.Sleep(900 * time.Millisecond)
			w.fill(1, 1)
		}
		w.expect(t, "") // data arrives
		other.begin(1, "Wait", size)
		time.Sleep(1500 * time.Millisecond)
		w.expect(t, "status 3 8, reset 3 NO_ERROR")

		// The proxy may be blocked by a request on another connection.
		other.expect(t, "")
		time.Sleep(4 * time.Second)
		w.expect(t, "status 1 14, reset 1 NO_ERROR")
		other.expectAmong(t, "window 1")
	})
}

// curl and HAProxy end a stream only if its window is not empty.
func TestWindowRemainsAfterRequest(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		w.begin(1, "Wait", firstWindow-prefixBytes)
		w.expect(t, "window 1 1")
		w.begin(3, "Wait", 2*firstWindow-prefixBytes)
		w.expect(t, fmt.Sprint("window 3 ", firstWindow+1))
	})
}

// littleRoom is the configuration with the least memory in which windows become wide.
var littleRoom = Config{MaxCallBytes: func() int64 { return earlyShare * minEarlyLimit }, Crowded: status.Error(codes.ResourceExhausted, "crowded")}

// wideWire returns a connection with wide windows. Its next stream is 3.
func (h *harness) wideWire() *wire {
	w := h.wire()
	w.call(1, "Echo", firstWindow*3/4)
	w.expectAmong(h.t, "settings")
	return w
}

// Small messages leave the windows narrow, and a large request makes them wide as soon as it has memory.
func TestLargeRequestWidensWindows(t *testing.T) {
	withServer(t, littleRoom, func(t *testing.T, h *harness) {
		w := h.wire()
		w.call(1, "Echo", 1)
		w.expect(t, "headers 1, data 1 6, status 1 0")
		w.begin(3, "Wait", largeSize)
		w.expectAmong(t, "settings")
	})
}

// sendWhole sends the largest request without waiting for permission, and returns what the client has received.
func (w *wire) sendWhole(stream uint32) string {
	w.begin(stream, "Wait", maxTestMessage)
	w.take()
	w.fill(stream, maxTestMessage)
	return w.take()
}

// Requests arrive without permission, until the windows become narrow. A client that ignores this is stopped.
func TestWideWindows(t *testing.T) {
	withServer(t, littleRoom, func(t *testing.T, h *harness) {
		w := h.wideWire()
		for stream := uint32(3); stream <= 21; stream += 2 {
			got := w.sendWhole(stream)
			if strings.Contains(got, "settings") != (stream == 13) || strings.Contains(got, "reset") != (stream == 21) {
				t.Fatalf("after stream %d: %s", stream, got)
			}
		}
		close(h.release)
		w.expectAmong(t, "settings")
	})
}

// Any number of connections have wide windows. If they all send at once, the requests that do not fit are refused.
func TestWideWindowsOfManyConnections(t *testing.T) {
	withServer(t, littleRoom, func(t *testing.T, h *harness) {
		var wires []*wire
		for range 12 {
			wires = append(wires, h.wideWire())
		}
		for i, w := range wires {
			if got := w.sendWhole(3); strings.Contains(got, "status 3 8") != (i > 8) {
				t.Fatalf("connection %d: %s", i, got)
			}
		}
		late := h.wire()
		late.call(1, "Echo", firstWindow*3/4)
		if got := late.take(); strings.Contains(got, "settings") || !strings.Contains(got, "status 1 0") {
			t.Errorf("while memory is short: %s", got)
		}
	})
}

// HAProxy could hang with narrow windows. It gets wide ones even while memory is short, and its requests are refused instead.
func TestWindowsOfProxyStayWide(t *testing.T) {
	withServer(t, littleRoom, func(t *testing.T, h *harness) {
		other := h.wideWire()
		other.sendWhole(3)
		other.sendWhole(5)
		time.Sleep(time.Second)
		w := h.wire()
		w.WriteWindowUpdate(0, hugeIncrement)
		w.expect(t, "settings")
		for stream := uint32(1); stream <= 19; stream += 2 {
			got := w.sendWhole(stream)
			if strings.Contains(got, "settings") || strings.Contains(got, fmt.Sprint("status ", stream, " 8")) != (stream > 13) {
				t.Fatalf("after stream %d: %s", stream, got)
			}
		}
	})
}

// A real client follows the changes of the windows, and none of its requests fails.
func TestWideWindowsUnderLoad(t *testing.T) {
	withServer(t, littleRoom, func(t *testing.T, h *harness) {
		c, request := h.client(), make([]byte, maxTestMessage/2)
		for range 2 {
			wantCode(t, "single call", c.call(t.Context(), "Echo", request), codes.OK)
			var callers sync.WaitGroup
			for range 20 {
				callers.Go(func() { wantCode(t, "call", c.call(t.Context(), "Echo", request), codes.OK) })
			}
			wantCode(t, "stream", converse(t.Context(), c, [][]byte{request, {1}, request, request}, nil), codes.OK)
			callers.Wait()
		}
	})
}

// The compressed copy of a response needs memory. Without it, the original is sent, even after compressed messages on the same stream.
func TestCompressionNeedsMemory(t *testing.T) {
	const room = compressorBytes + 4*pieceBytes
	var used atomic.Int64
	spare := func(_ context.Context, bytes int64) func() {
		if used.Add(bytes) > room {
			used.Add(-bytes)
			return nil
		}
		return func() { used.Add(-bytes) }
	}
	withServer(t, Config{Spare: spare}, func(t *testing.T, h *harness) {
		noise := make([]byte, 8*pieceBytes)
		rand.NewChaCha8([32]byte{}).Read(noise)
		messages := [][]byte{make([]byte, len(noise)), noise, {1}, noise[:3*pieceBytes]}
		wantCode(t, "stream", converse(t.Context(), h.client(), messages, []grpc.CallOption{grpc.UseCompressor("gzip")}), codes.OK)

		w := h.wire(initialWindow(0))
		for i, test := range []struct{ size, want int }{{len(noise), 0}, {2 * pieceBytes, 3 * pieceBytes}} {
			h.custom = func(s grpc.ServerStream) error { return s.SendMsg(noise[:test.size]) }
			w.headers(uint32(2*i+1), fieldsOf("Custom", encodingField, "gzip"))
			if w.take(); used.Load() != int64(test.want) {
				t.Errorf("%d bytes are reserved for a response of %d, want %d", used.Load(), test.size, test.want)
			}
		}
		w.conn.Close()
		if synctest.Wait(); used.Load() != 0 {
			t.Errorf("%d bytes remain reserved", used.Load())
		}
	})
}

func TestIdleStreamKeepsNoMessage(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		var sent weak.Pointer[[1000]byte]
		h.custom = func(s grpc.ServerStream) error {
			data := new([1000]byte)
			sent = weak.Make(data)
			err := s.SendMsg(slices.Repeat(mem.BufferSlice{mem.SliceBuffer(data[:])}, 2))
			for range 5 {
				s.SendMsg([]byte{1})
			}
			<-s.Context().Done()
			return err
		}
		w := h.wire(initialWindow(0))
		w.headers(1, fieldsOf("Custom"))
		w.take()
		w.WriteWindowUpdate(1, firstWindow)
		w.take()
		if runtime.GC(); sent.Value() != nil {
			t.Error("the message is still in memory")
		}
	})
}
