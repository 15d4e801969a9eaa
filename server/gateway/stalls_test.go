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

// A body that waits for memory fills the window of an HTTP/2 connection. It must be refused, so that the body with the memory can arrive.
func TestWaitingBodyDoesNotBlockTheConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{Requests: make(oneAtATime, 1), MaxMessageBytes: 1 << 20})
		transport := &http.Transport{
			Protocols:   new(http.Protocols),
			DialContext: func(context.Context, string, string) (net.Conn, error) { return w.listener.Dial(), nil },
		}
		transport.Protocols.SetUnencryptedHTTP2(true)
		defer transport.CloseIdleConnections()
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
