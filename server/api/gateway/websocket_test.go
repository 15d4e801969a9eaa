package gateway

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// dialWebsocket opens a websocket to path.
func (w *world) dialWebsocket(path string, protocols ...string) *websocket.Conn {
	w.t.Helper()
	dialer := websocket.Dialer{
		Subprotocols:   protocols,
		NetDialContext: func(context.Context, string, string) (net.Conn, error) { return w.listener.Dial(), nil },
	}
	conn, response, err := dialer.Dial("ws://member"+path, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	response.Body.Close()
	w.t.Cleanup(func() { conn.Close() })
	return conn
}

func TestWebsocket(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{MaxMessageBytes: 1000})
		conn := w.dialWebsocket("/v3/watch", "Bearer", "the-token")
		for _, key := range []string{"one", "two", strings.Repeat("three", 300)} {
			if err := conn.WriteMessage(websocket.TextMessage, []byte(create(key))); err != nil {
				t.Fatal(err)
			}
			_, answer, err := conn.ReadMessage()
			if err != nil || !strings.HasPrefix(string(answer), `{"result":{`) || !strings.Contains(string(answer), key) {
				t.Fatalf("response to %.10s: %.200s, %v", key, answer, err)
			}
			time.Sleep(time.Hour) // an idle websocket must stay open
		}
		if len(w.member.token) != 1 || w.member.token[0] != "Bearer the-token" {
			t.Errorf("token %q", w.member.token)
		}

		// A malformed message ends the stream with an error.
		if err := conn.WriteMessage(websocket.TextMessage, []byte(`{"create_request":{"key":1}}`)); err != nil {
			t.Fatal(err)
		}
		if _, answer, err := conn.ReadMessage(); err != nil || !strings.Contains(string(answer), `"code":3`) {
			t.Errorf("response to a malformed message: %s, %v", answer, err)
		}
		if _, answer, err := conn.ReadMessage(); err == nil {
			t.Errorf("response after the error: %s", answer)
		}
	})
}

// If a message is too large, the websocket must be closed before the whole message was received. The
// message may consist of one or several frames.
func TestWebsocketTooLarge(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{MaxMessageBytes: 1000})
		for _, part := range []int{5000, 1500} {
			conn := w.dialWebsocket("/v3/watch")
			go func() {
				writer, err := conn.NextWriter(websocket.TextMessage)
				for err == nil {
					_, err = writer.Write(make([]byte, part)) // never completes the message
				}
			}()
			_, answer, err := conn.ReadMessage()
			if !websocket.IsCloseError(err, websocket.CloseMessageTooBig) {
				t.Errorf("writes of %d bytes: response %.100q, error %v, want close code 1009", part, answer, err)
			}
			conn.Close()
		}
	})
}

// If a response is interrupted, only its websocket must be closed. The process must continue.
func TestWebsocketAborted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.member.blobs, w.member.failure = []string{"first\n", "second\n"}, status.Error(codes.Unavailable, "disk on fire")
		conn := w.dialWebsocket(savePath)
		if err := conn.WriteMessage(websocket.TextMessage, []byte("{}")); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"first", "second"} {
			if _, answer, err := conn.ReadMessage(); err != nil || string(answer) != want {
				t.Errorf("%q, %v; want %q", answer, err, want)
			}
		}
		if _, answer, err := conn.ReadMessage(); err == nil {
			t.Errorf("response after the failure: %q", answer)
		}
	})
}

// Close must close websockets, because the HTTP server no longer does.
func TestWebsocketClose(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		conn := w.dialWebsocket("/v3/watch")
		if err := conn.WriteMessage(websocket.TextMessage, []byte(create("one"))); err != nil {
			t.Fatal(err)
		}
		if _, _, err := conn.ReadMessage(); err != nil {
			t.Fatal(err)
		}
		w.gateway.Close()
		for {
			if _, _, err := conn.ReadMessage(); err != nil {
				break
			}
		}
		if left := len(w.gateway.mu.upgraded); left != 0 {
			t.Errorf("%d connections are still registered", left)
		}
	})
}

// frame returns a frame as sent by a client, with size bytes of payload. The payload consists of spaces, followed by end.
func frame(first byte, size int, end string) []byte {
	head := []byte{first, 0x80}
	switch {
	case size < 126:
		head[1] |= byte(size)
	case size < 1<<16:
		head[1] |= 126
		head = binary.BigEndian.AppendUint16(head, uint16(size))
	default:
		head[1] |= 127
		head = binary.BigEndian.AppendUint64(head, uint64(size))
	}
	mask := []byte{1, 2, 3, 4}
	head = append(head, mask...)
	payload := []byte(strings.Repeat(" ", size-len(end)) + end)
	for i := range payload {
		payload[i] ^= mask[i%len(mask)]
	}
	return append(head, payload...)
}

func TestFramesAtTheLimit(t *testing.T) {
	const request = "{}"
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{MaxMessageBytes: 1000 / maxInflation})
		for i, c := range []struct {
			frames   [][]byte
			ok       bool
			messages int
		}{
			{[][]byte{frame(0x81, 1000, request)}, true, 1},
			{[][]byte{frame(0x81, 1001, request)}, false, 0},
			{[][]byte{frame(0x81, 1000, request), frame(0x81, 1000, request)}, true, 2},
			{[][]byte{frame(0x01, 500, ""), frame(0x80, 500, request)}, true, 1},
			{[][]byte{frame(0x01, 500, ""), frame(0x00, 500, ""), frame(0x80, 1, "")}, false, 0},
			{[][]byte{frame(0x01, 500, ""), frame(0x8a, 125, ""), frame(0x80, 500, request), frame(0x82, 1000, request)}, true, 2},
			{[][]byte{frame(0x01, 70_000, "")}, false, 0},
		} {
			conn := w.dialWebsocket("/v3/watch")
			go func() { _, _ = conn.UnderlyingConn().Write(bytes.Join(c.frames, nil)) }() // fails if the gateway closes the connection
			for range c.messages {
				if _, answer, err := conn.ReadMessage(); err != nil || string(answer) != `{"result":{}}` {
					t.Errorf("case %d: %s, %v", i, answer, err)
				}
			}
			if !c.ok {
				if _, answer, err := conn.ReadMessage(); !websocket.IsCloseError(err, websocket.CloseMessageTooBig) {
					t.Errorf("case %d: response %.100q, error %v, want close code 1009", i, answer, err)
				}
			}
			conn.Close()
		}
	})
}

// A unary call over a websocket has the same limits as other requests: the gateway receives a large message only when there is
// memory for it.
func TestWebsocketReservesMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &shortage{asked: make(chan int64, 1), free: make(chan struct{})}
		w := newWorld(t, Config{Requests: memory, MaxMessageBytes: 1 << 20})
		conn := w.dialWebsocket(rangePath)
		sent := make(chan error, 1)
		go func() {
			sent <- conn.WriteMessage(websocket.TextMessage, []byte(`{"key":"`+strings.Repeat("k", 1<<20)+`"}`))
		}()
		synctest.Wait()
		if len(memory.asked) != 1 || len(sent) != 0 {
			t.Fatalf("without memory: reserved %v, received the message %v", len(memory.asked) == 1, len(sent) == 1)
		}
		close(memory.free)
		_, answer, err := conn.ReadMessage()
		if want := `"count":"786432"`; err != nil || !strings.Contains(strings.ReplaceAll(string(answer), ", ", ","), want) {
			t.Errorf("%s, %v, want %s", answer, err, want)
		}
	})
}

// shortage is a Requests without memory until free is closed. It sends the size of each request to asked.
type shortage struct {
	asked chan int64
	free  chan struct{}
}

func (s *shortage) Reserve(ctx context.Context, _ any, bytes int64) (func(), error) {
	s.asked <- bytes
	select {
	case <-s.free:
		return func() {}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A request must not end before its client has received the response, because this releases the memory for the response. If
// others need the memory, the gateway must be able to disconnect a client that does not read.
func TestWebsocketStalled(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.member.pairs, w.member.valueBytes = 100, 10_000
		conn := w.dialWebsocket(rangePath)
		request := rangeBody(`,"sort_order":"DESCEND"`)
		if err := conn.WriteMessage(websocket.TextMessage, []byte(request)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		running := func() (ids []string) {
			w.gateway.mu.Lock()
			defer w.gateway.mu.Unlock()
			return slices.Collect(maps.Keys(w.gateway.mu.running))
		}
		ids := running()
		if len(ids) != 1 {
			t.Fatalf("%d requests are running before the client has read the response, want 1", len(ids))
		}
		lifetime, disconnect := w.gateway.Request(ids[0])
		disconnect()
		synctest.Wait()
		if lifetime.Err() == nil || len(running()) != 0 {
			t.Error("the request continues after the client was disconnected")
		}
		if _, answer, err := conn.ReadMessage(); err == nil {
			t.Errorf("the client has received an incomplete response of %d bytes", len(answer))
		}
	})
}

// An interrupted response must not look like a complete message.
func TestWebsocketIncompleteRange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.member.pairs, w.member.failure = 100, status.Error(codes.Unavailable, "disk on fire")
		conn := w.dialWebsocket(rangePath)
		if err := conn.WriteMessage(websocket.TextMessage, []byte(rangeBody(""))); err != nil {
			t.Fatal(err)
		}
		if _, answer, err := conn.ReadMessage(); err == nil {
			t.Errorf("received a message of %d bytes", len(answer))
		}
	})
}

// If a client stops in the middle of a message, the websocket must be closed after the timeout. A call that takes longer must continue.
func TestWebsocketHalfOpen(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{BodyTimeout: time.Minute})
		conn := w.dialWebsocket(rangePath)
		start := time.Now()
		if _, err := conn.UnderlyingConn().Write(frame(0x81, 100, "")[:50]); err != nil {
			t.Fatal(err)
		}
		if _, _, err := conn.ReadMessage(); err == nil || time.Since(start) != time.Minute {
			t.Errorf("%v after %v, want an error after a minute", err, time.Since(start))
		}

		w.member.delay = 10 * time.Minute
		conn = w.dialWebsocket(rangePath)
		if err := conn.WriteMessage(websocket.TextMessage, []byte(`{"key":"Zm9v"}`)); err != nil {
			t.Fatal(err)
		}
		if _, answer, err := conn.ReadMessage(); err != nil || !strings.Contains(string(answer), "Zm9v") {
			t.Errorf("response after ten minutes: %s, %v", answer, err)
		}
	})
}
