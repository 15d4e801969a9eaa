package gateway

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestShapeIsCheckedBeforeDecoding(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		for want, body := range map[string]string{
			"exceeded max depth":  strings.Repeat(`{"success":[{"request_txn":`, 1000) + "{}" + strings.Repeat("}]}", 1000),
			"too many operations": `{"compare":[` + strings.Repeat("{},", 1<<16) + "{}]}",
		} {
			if code, text := w.post("/v3/kv/txn", body); code != http.StatusBadRequest || !strings.Contains(text, want) {
				t.Errorf("%s: %d %.200s", want, code, text)
			}
		}
	})
}

// oneAtATime has memory for one request.
type oneAtATime chan struct{}

func (o oneAtATime) Reserve(ctx context.Context, _ any, _ int64) (func(), error) {
	select {
	case o <- struct{}{}:
		return func() { <-o }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// http2 returns a client whose requests share one connection.
func (w *world) http2() *http.Transport {
	transport := &http.Transport{
		Protocols:   new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return w.listener.Dial(), nil },
	}
	transport.Protocols.SetUnencryptedHTTP2(true)
	w.t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// A body with memory receives nothing, while other requests or responses may saturate a slow link. They excuse this for five seconds.
func TestSilenceDuringOtherTraffic(t *testing.T) {
	for name, other := range map[string]string{
		"requests":  strings.Repeat(" ", 10_000) + `{"key":"Zm9v"}`,
		"responses": `{"key":"AA==","range_end":"AA=="}`,
	} {
		virtual.Test(t, func(t *testing.T) {
			w := newWorld(t, Config{Requests: make(oneAtATime, 1), MaxMessageBytes: 1 << 20})
			w.member.pairs, w.member.valueBytes = 1, 50_000
			client := &http.Client{Transport: w.http2()}
			post := func(body io.Reader) (code int) {
				if response, err := client.Post("http://member"+rangePath, "", body); err == nil {
					defer response.Body.Close()
					io.Copy(io.Discard, response.Body)
					code = response.StatusCode
				}
				return code
			}
			spaces, start := strings.Repeat(" ", 2*largeBodyBytes), time.Now()
			silent, end := io.Pipe()
			var posts sync.WaitGroup
			posts.Go(func() { post(io.MultiReader(strings.NewReader(spaces), silent)) })
			synctest.Wait()
			posts.Go(func() {
				code := post(strings.NewReader(spaces))
				if waited := time.Since(start); code != http.StatusTooManyRequests || waited < 5*time.Second || waited > 7*time.Second {
					t.Errorf("%s: the waiting request got %d after %v", name, code, waited)
				}
			})
			for range 40 {
				time.Sleep(201 * time.Millisecond)
				post(strings.NewReader(other))
			}
			end.Close()
			posts.Wait()
		})
	}
}

// A body that waits for memory fills the window of an HTTP/2 connection. It must be refused, so that the body with the memory can arrive.
func TestWaitingBodyDoesNotBlockTheConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{Requests: make(oneAtATime, 1), MaxMessageBytes: 1 << 20})
		transport := w.http2()
		var posts sync.WaitGroup
		post := func(body io.Reader, want int) {
			posts.Go(func() {
				response, err := (&http.Client{Transport: transport, Timeout: 3 * time.Second}).Post("http://member/v3/kv/range", "", body)
				if err != nil {
					t.Error(err)
					return
				}
				if response.Body.Close(); response.StatusCode != want {
					t.Errorf("got %s, want %d", response.Status, want)
				}
			})
			synctest.Wait()
		}
		spaces := strings.Repeat(" ", 2*largeBodyBytes)
		first, rest := io.Pipe()
		post(io.MultiReader(strings.NewReader(spaces), first), http.StatusOK)
		post(strings.NewReader(strings.Repeat(spaces, 16)), http.StatusTooManyRequests)
		io.WriteString(rest, spaces+`{"key":"Zm9v"}`)
		rest.Close()
		posts.Wait()
	})
}

// The clients of a Unix socket all have the same address, like those in this test. With HTTP/1, they cannot block each other.
func TestStalledBodyLosesItsMemory(t *testing.T) {
	spaces := strings.Repeat(" ", 2*largeBodyBytes)
	for _, path := range []string{"", rangePath, "/v3/watch"} { // of a websocket, if not empty
		virtual.Test(t, func(t *testing.T) {
			w := newWorld(t, Config{Requests: make(oneAtATime, 1), MaxMessageBytes: 1 << 20})
			var answer []byte
			var stalled sync.WaitGroup
			if path == "" {
				conn := w.listener.Dial()
				defer conn.Close()
				io.WriteString(conn, "POST "+rangePath+" HTTP/1.1\r\nHost: member\r\nContent-Length: 200000\r\n\r\n"+spaces)
				stalled.Go(func() { answer, _ = io.ReadAll(conn) })
			} else {
				conn := w.dialWebsocket(path)
				message, _ := conn.NextWriter(websocket.TextMessage)
				io.WriteString(message, spaces)
				stalled.Go(func() { _, answer, _ = conn.ReadMessage() })
			}
			synctest.Wait()
			start := time.Now()
			if code, text := w.post(rangePath, spaces+`{"key":"Zm9v"}`); code != http.StatusOK || time.Since(start) > 6*time.Second {
				t.Errorf("%q: after %v, the waiting request got %d %s", path, time.Since(start), code, text)
			}
			if stalled.Wait(); !strings.Contains(string(answer), "timeout") {
				t.Errorf("%q: the stalled request got %q", path, answer)
			}
		})
	}
}

// If a message arrives just as its time ends, the client must get the error of the call.
func TestDeadlineEndsWithTheMessage(t *testing.T) {
	b := &body{control: http.NewResponseController(nil), lifetime: t.Context(), settled: func() {}}
	b.setReadDeadline(time.Unix(1, 0))
	if b.decode(newMarshaler().NewDecoder(strings.NewReader("{}")), new(map[string]any)); b.failure() != nil {
		t.Error(b.failure())
	}
}

func TestConnectionsOfUnixSocketDiffer(t *testing.T) {
	connect := func() *http.Request {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.UnixAddr{Name: "socket", Net: "unix"})
		return (&http.Request{ProtoMajor: 2, RemoteAddr: "@"}).WithContext(ctx)
	}
	r := connect()
	if windowOf(r) != windowOf(r.Clone(r.Context())) || windowOf(r) == windowOf(connect()) {
		t.Error("requests must share a window exactly if they share a connection")
	}
}
