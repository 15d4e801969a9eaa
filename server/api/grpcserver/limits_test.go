package grpcserver

import (
	"bytes"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Each kind of invalid input gets the error that HTTP/2 or gRPC prescribes. After the error of a stream, the connection still works.
func TestInvalidInput(t *testing.T) {
	fields := func(fields ...string) func(*wire) { return func(w *wire) { w.headers(1, fields) } }
	data := func(data ...byte) func(*wire) {
		return func(w *wire) {
			w.headers(1, fieldsOf("Echo"))
			w.WriteData(1, true, data)
		}
	}
	const malformed, refused = "reset 1 PROTOCOL_ERROR", ", reset 1 NO_ERROR"
	for _, test := range []struct {
		name string
		send func(*wire)
		want string
	}{
		{"no path", fields(":method", "POST", ":scheme", "http"), malformed},
		{"two paths", fields(append([]string{":path", "/t/Wait"}, fieldsOf("Echo")...)...), malformed},
		{"late pseudo field", fields(fieldsOf("Echo", ":authority", "a")...), malformed},
		{"capital letters", fields(fieldsOf("Echo", "Token", "a")...), malformed},
		{"line break in a value", fields(fieldsOf("Echo", "token", "a\nb")...), malformed},
		{"other content", fields(fieldsOf("Echo", "content-type", "application/grpc-web")...), "HTTP 1 415" + refused},
		{"GET", fields(append([]string{":method", "GET"}, fieldsOf("Echo")[2:]...)...), "HTTP 1 405" + refused},
		{"timeout without a unit", fields(fieldsOf("Echo", timeoutField, "100")...), "HTTP 1 400" + refused},
		{"unknown compression", fields(fieldsOf("Echo", encodingField, "lz4")...), "status 1 12" + refused},
		{"binary value not in base64", fields(fieldsOf("Echo", "a-bin", "%")...), "status 1 13" + refused},
		{"no message", data(), "status 1 13"},
		{"half a message", data(0, 0, 0, 0, 2, 1), "status 1 13"},
		{"compressed without a compression", data(1, 0, 0, 0, 0), "status 1 13"},
		{"message of 4 GiB", data(0, 255, 255, 255, 255), "status 1 8"},
		{"data after the end", func(w *wire) { w.call(1, "Wait", 1); w.WriteData(1, false, nil) }, "reset 1 STREAM_CLOSED"},
		{"more data than permitted", func(w *wire) {
			w.headers(1, fieldsOf("Wait"))
			w.WriteData(1, false, prefixOf(0))
			for range 4 {
				w.WriteData(1, false, make([]byte, frameBytes))
			}
		}, "reset 1 FLOW_CONTROL_ERROR"},
		{"window of a stream overflows", func(w *wire) { w.call(1, "Wait", 1); w.WriteWindowUpdate(1, maxWindow) }, "reset 1 FLOW_CONTROL_ERROR"},
		{"window of the connection overflows", func(w *wire) { w.WriteWindowUpdate(0, maxWindow) }, "goaway 0 FLOW_CONTROL_ERROR"},
		{"data of an unopened stream", func(w *wire) { w.WriteData(1, true, nil) }, "goaway 0 PROTOCOL_ERROR"},
		{"even stream", func(w *wire) { w.headers(2, fieldsOf("Echo")) }, "goaway 0 PROTOCOL_ERROR"},
		{"lower stream", func(w *wire) { w.call(3, "Wait", 1); w.headers(1, fieldsOf("Echo")) }, "goaway 3 PROTOCOL_ERROR"},
		{"trailers of a refused stream", func(w *wire) {
			w.headers(1, fieldsOf("Echo", encodingField, "lz4"))
			const last = http2.FlagHeadersEndHeaders | http2.FlagHeadersEndStream
			w.WriteRawFrame(http2.FrameHeaders, last, 1, w.encode([]string{"checksum", "1"}))
		}, "status 1 12" + refused},
		{"large frame", func(w *wire) { w.WriteData(1, true, make([]byte, frameBytes+1)) }, "goaway 0 FRAME_SIZE_ERROR"},
		{"damaged headers", func(w *wire) {
			w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{255, 255}, EndHeaders: true})
		}, "goaway 0 COMPRESSION_ERROR"},
		{"invalid frame within headers", func(w *wire) {
			w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1})
			w.WriteWindowUpdate(1, 0)
		}, "goaway 0 PROTOCOL_ERROR"},
		{"headers whose padding is too long", func(w *wire) {
			w.WriteRawFrame(http2.FrameHeaders, http2.FlagHeadersPadded|http2.FlagHeadersEndHeaders, 1, []byte{9, 0x82})
		}, "goaway 0 PROTOCOL_ERROR"},
		{"headers without an end", func(w *wire) {
			w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1})
			w.conn.Write(bytes.Repeat(appendFrame(nil, http2.FrameContinuation, 0, 1, nil), 2*MaxHeaderBytes/frameHeaderBytes+1))
		}, "goaway 0 ENHANCE_YOUR_CALM"},
		{"short headers that decode to megabytes", func(w *wire) {
			many := fieldsOf("Echo")
			for range 500 {
				many = append(many, "a", strings.Repeat("a", 3000))
			}
			w.headers(1, many)
		}, "status 1 8" + refused},
	} {
		t.Run(test.name, func(t *testing.T) {
			withServer(t, Config{}, func(t *testing.T, h *harness) {
				w := h.wire()
				test.send(w)
				w.expect(t, test.want)
				if strings.HasPrefix(test.want, "goaway") {
					time.Sleep(lingerTime)
					w.expect(t, "closed")
					return
				}
				w.call(3, "Echo", 1)
				w.expect(t, "headers 3, data 3 6, status 3 0")
			})
		})
	}
}

func TestHandshakeTimeout(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		complete, began := h.wire(), time.Now()
		incomplete, _ := h.listener.Dial()
		io.WriteString(incomplete, http2.ClientPreface)
		io.Copy(io.Discard, incomplete)
		if took := time.Since(began); took != handshakeTimeout {
			t.Errorf("a client without settings was disconnected after %v", took)
		}
		complete.expect(t, "")
	})
}

func TestHeaderTimeout(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		slow, stalled := h.wire(), h.wire()
		slow.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: slow.encode(fieldsOf("Wait"))})
		stalled.WriteHeaders(http2.HeadersFrameParam{StreamID: 1})
		time.Sleep(HeaderTimeout - time.Second)
		slow.WriteContinuation(1, true, nil)
		stalled.WriteContinuation(1, false, nil)
		stalled.expect(t, "")
		time.Sleep(time.Second)
		stalled.expect(t, "closed")
		slow.call(3, "Echo", 1)
		slow.expect(t, "headers 3, data 3 6, status 3 0")
	})
}

func TestMaxStreams(t *testing.T) {
	withServer(t, Config{MaxStreams: 1}, func(t *testing.T, h *harness) {
		w := h.wire()
		w.call(1, "Wait", 1)
		w.headers(3, fieldsOf("Echo"))
		w.expect(t, "reset 3 REFUSED_STREAM")
		w.WriteRSTStream(1, http2.ErrCodeCancel)
		w.call(5, "Echo", 1)
		w.expect(t, "headers 5, data 5 6, status 5 0")
	})
}

// Open calls and their incomplete requests share a limited memory. A connection that wants all of it must leave room for others.
func TestCrowded(t *testing.T) {
	const most = 16 * freeCallBytes
	cfg := Config{MaxCallBytes: func() int64 { return most }, Crowded: status.Error(codes.ResourceExhausted, "crowded")}
	for _, test := range []struct{ calls, sent int }{{2 * most / callBytes, 0}, {1000, 2 * frameBytes}} {
		withServer(t, cfg, func(t *testing.T, h *harness) {
			greedy := h.wire()
			for i := range uint32(test.calls) {
				greedy.headers(2*i+1, fieldsOf("Wait"))
				greedy.WriteData(2*i+1, false, prefixOf(60_000))
			}
			for i := range uint32(test.calls * test.sent / frameBytes) {
				greedy.WriteData(2*(i/2)+1, false, make([]byte, frameBytes))
			}
			refused := strings.Count(greedy.take(), "status")
			running := int(h.running.Load())
			if used := running * (callBytes + test.sent); used > most || used < most/4 || running+refused != test.calls {
				t.Errorf("%d calls run, and %d were refused", running, refused)
			}
			other := h.wire()
			for i := range uint32(2 * freeCallBytes / callBytes) {
				other.call(2*i+1, "Wait", 1)
			}
			other.expect(t, "")
		})
	}
}

// A client resets each call right after its handler has started, so that none counts as an open stream.
func TestRapidResets(t *testing.T) {
	withServer(t, Config{MaxStreams: 1}, func(t *testing.T, h *harness) {
		const calls = maxAbandoned + 20
		w := h.wire()
		for i := range uint32(calls) {
			w.call(2*i+1, "Deaf", 1)
			synctest.Wait()
			w.WriteRSTStream(2*i+1, http2.ErrCodeCancel)
			synctest.Wait()
		}
		if got := h.running.Load(); got != maxAbandoned+1 {
			t.Errorf("%d handlers run", got)
		}
		close(h.release)
		w.take()
		w.call(2*calls+1, "Echo", 1)
		if got := w.take(); !strings.HasSuffix(got, " 0") {
			t.Errorf("after the handlers have returned: %s", got)
		}
	})
}

// A client sends frames that need a response, but does not read. The server must stop reading, too, and continue when the client reads.
func TestUnreadControlFrames(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		const calls = 20_000
		w, sent := h.deafWire(), new(atomic.Int64)
		go func() {
			for i := range uint32(calls) {
				w.headers(2*i+1, fieldsOf("Unknown"))
				sent.Add(1)
			}
		}()
		synctest.Wait()
		if sent.Load() > calls/2 {
			t.Errorf("the server has read %d calls, although it cannot send their errors", sent.Load())
		}
		w.listen()
		if got := strings.Count(w.take(), "status"); got != calls {
			t.Errorf("%d calls got an error", got)
		}
	})
}

func TestTooManySettings(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		for round := range 2 {
			time.Sleep(settingsPeriod + 1)
			for range maxSettings {
				w.WriteSettings()
			}
			if got := w.take(); strings.Contains(got, "goaway") {
				t.Fatalf("disconnected in round %d", round)
			}
		}
		w.WriteSettings()
		w.expect(t, "goaway 0 ENHANCE_YOUR_CALM")
	})
}
