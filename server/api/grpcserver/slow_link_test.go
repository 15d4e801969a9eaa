package grpcserver

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
)

// largeSize is the size of a request that needs memory.
const largeSize = 300 << 10

func (w *wire) expectNoStatus(t *testing.T) {
	t.Helper()
	if _, rest, found := strings.Cut(w.take(), "status"); found {
		t.Fatalf("a call has ended: status%.100s", rest)
	}
}

// A client of grpc-go sends one frame of each stream in turn. On a slow link, the request with memory receives nothing for many seconds.
func TestRequestsTakeTurnsOnSlowLink(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		const streams = 60
		w := h.wire()
		for round := range 2 {
			for stream := uint32(1); stream < 2*streams; stream += 2 {
				if round == 0 {
					w.begin(stream, "Wait", largeSize)
				} else {
					w.fill(stream, frameBytes)
				}
				time.Sleep(100 * time.Millisecond)
			}
			w.expectNoStatus(t)
		}
		time.Sleep(1500 * time.Millisecond)
		w.expectAmong(t, "status 3 8")
	})
}

// The permission to send a request may be in the buffer of the socket, after a large response. But responses must not hide a blocked
// proxy forever.
func TestSilenceDuringResponses(t *testing.T) {
	for name, test := range map[string]struct {
		bytesPerSecond int
		waits          time.Duration
	}{"large": {256 << 10, 5500 * time.Millisecond}, "small": {1000, 900 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			withServer(t, Config{}, func(t *testing.T, h *harness) {
				h.custom = sendEachSecond(test.bytesPerSecond)
				w := h.wire(initialWindow(maxWindow))
				w.WriteWindowUpdate(0, maxWindow-firstWindow)
				w.begin(1, "Wait", largeSize)
				w.take()
				w.begin(3, "Wait", largeSize)
				w.headers(5, fieldsOf("Custom"))
				time.Sleep(test.waits)
				w.expectNoStatus(t)
				time.Sleep(time.Second)
				w.expectAmong(t, "status 3 8")
			})
		})
	}
}

// sendEachSecond returns a handler that sends in bursts, like a writer whose socket has a large buffer.
func sendEachSecond(bytes int) func(grpc.ServerStream) error {
	return func(s grpc.ServerStream) error {
		for s.SendMsg(make([]byte, bytes)) == nil {
			select {
			case <-time.After(time.Second):
			case <-s.Context().Done():
			}
		}
		return nil
	}
}

// A stalled request loses its memory, even if the requests that need it share its connection, and are refused and sent again.
func TestStalledRequestAmongRetries(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		w.begin(1, "Wait", largeSize)
		w.take()
		for stream := uint32(3); stream <= 17; stream += 2 {
			w.begin(stream, "Wait", largeSize)
			time.Sleep(1010 * time.Millisecond)
		}
		w.expectAmong(t, "status 1 14")
	})
}

// New large requests keep arriving on the connection of a stalled one. They excuse its silence only for ten seconds.
func TestStalledRequestAmongSteadyRequests(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		w.begin(1, "Wait", largeSize)
		w.take()
		for i := range uint32(80) {
			w.begin(2*i+3, "Wait", largeSize)
			time.Sleep(201 * time.Millisecond)
		}
		w.expectAmong(t, "status 1 14")
	})
}

// Small requests saturate a slow link, so that the request with memory receives nothing. They must not hide a blocked proxy forever.
func TestSilenceDuringSmallRequests(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		w.begin(1, "Wait", largeSize)
		w.take()
		w.begin(3, "Wait", largeSize)
		for i := range uint32(65) {
			if i == 55 {
				w.expectNoStatus(t)
			}
			w.call(2*i+5, "Wait", 3000)
			time.Sleep(101 * time.Millisecond)
		}
		w.expectAmong(t, "status 3 8")
	})
}
