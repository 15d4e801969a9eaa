package cluster_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// secureMember starts a member with TLS. It returns its URL, and a function that connects to it with a protocol.
func secureMember(t *testing.T, options ...cluster.Option) (url string, dial func(protocol string) net.Conn) {
	ca := certs.NewAuthority(t, "ca")
	pair, client := ca.Issue(t, certs.Spec{IPs: []string{"127.0.1.1"}}), ca.Client(t)
	client.ServerName = "127.0.1.1"
	c := cluster.Start(t, append(options, cluster.Members(1),
		cluster.TLS(tlsconfig.Settings{CertFile: pair.CertFile, KeyFile: pair.KeyFile}, client))...)
	url = c.Member(0).ClientURL()
	return url, func(protocol string) net.Conn {
		socket, err := c.Network().Host("127.0.9.9").Dial(t.Context(), strings.TrimPrefix(url, "https://"))
		must(t, err)
		t.Cleanup(func() { socket.Close() })
		settings := client.Clone()
		settings.NextProtos = []string{protocol}
		conn := tls.Client(socket, settings)
		must(t, conn.Handshake())
		return conn
	}
}

// watchOverHTTP2 opens a connection with a watch in JSON.
func watchOverHTTP2(t *testing.T, url string, dial func(string) net.Conn) *http.ClientConn {
	transport := &http.Transport{
		ForceAttemptHTTP2: true,
		DialTLSContext:    func(context.Context, string, string) (net.Conn, error) { return dial("h2"), nil },
	}
	conn, err := transport.NewClientConn(t.Context(), "https", strings.TrimPrefix(url, "https://"))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	watch := strings.NewReader(`{"create_request":{"key":"YQ=="}}`)
	resp, err := (&http.Client{Transport: conn}).Post(url+"/v3/watch", "application/json", watch)
	must(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	return conn
}

// --max-concurrent-streams also applies to JSON over HTTP/2, which has a limit even without it.
func TestStreamsOfHTTP2(t *testing.T) {
	for limit, want := range map[uint32]int{20: 20, 5000: 5000, math.MaxUint32: 1000} {
		virtual.Test(t, func(t *testing.T) {
			url, dial := secureMember(t, cluster.Configure(func(c *config.Config) { c.MaxConcurrentStreams = limit }))
			if got := watchOverHTTP2(t, url, dial).Available(); got != want-1 {
				t.Errorf("with a limit of %d and one watch, the client may open %d more streams", limit, got)
			}
		})
	}
}

// beginHTTP2 begins a connection, on which the caller writes the frames.
func beginHTTP2(t *testing.T, conn net.Conn) *http2.Framer {
	_, err := io.WriteString(conn, http2.ClientPreface)
	framer := http2.NewFramer(conn, conn)
	must(t, errors.Join(err, framer.WriteSettings()))
	return framer
}

func requestHeaders(stream uint32, method, path string) http2.HeadersFrameParam {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, f := range [][2]string{{":method", method}, {":scheme", "https"}, {":authority", "m0"}, {":path", path}} {
		_ = encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}) // cannot fail in memory
	}
	return http2.HeadersFrameParam{
		StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true, EndStream: method == http.MethodGet,
	}
}

// With some releases of Go, a client can end the process by resizing the table for compression while it has entries.
// That takes a data race, so this test only checks that no response refers to the table.
func TestResponsesOfHTTP2KeepNoHeaders(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, dial := secureMember(t)
		framer := beginHTTP2(t, dial("h2"))
		for _, stream := range []uint32{1, 3} {
			must(t, framer.WriteHeaders(requestHeaders(stream, http.MethodGet, "/version")))
			var response *http2.HeadersFrame
			for response == nil {
				frame, err := framer.ReadFrame()
				must(t, err)
				response, _ = frame.(*http2.HeadersFrame)
			}
			_, err := hpack.NewDecoder(4096, nil).DecodeFull(response.HeaderBlockFragment())
			must(t, err)
		}
	})
}

func TestLimitsOfHTTPHeaders(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		url, dial := secureMember(t, cluster.LongRun())
		for size, want := range map[int]int{60 << 10: http.StatusOK, 80 << 10: http.StatusRequestHeaderFieldsTooLarge} {
			conn := dial("http/1.1")
			go fmt.Fprintf(conn, "GET /version HTTP/1.1\r\nHost: m0\r\nA: %s\r\n\r\n", strings.Repeat("a", size))
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			must(t, err)
			if resp.StatusCode != want {
				t.Errorf("headers of %d bytes: %s, want %d", size, resp.Status, want)
			}
		}

		quiet, first, second := watchOverHTTP2(t, url, dial), dial("http/1.1"), dial("h2")
		_, err := io.WriteString(first, "GET /version HTTP/1.1\r\n")
		framer := beginHTTP2(t, second)
		must(t, errors.Join(err,
			framer.WriteHeaders(requestHeaders(1, http.MethodPost, "/v3/watch")), // so that the connection is not idle
			framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 3})))
		for limit, conn := range map[time.Duration]net.Conn{time.Minute: first, 5 * time.Minute: second} {
			must(t, conn.SetReadDeadline(time.Now().Add(limit+time.Second)))
			if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("a connection with unfinished headers is still open after %v", limit)
			}
		}
		time.Sleep(time.Minute)
		if quiet.Err() != nil || quiet.InFlight() != 1 {
			t.Errorf("a quiet watch has ended: %v", quiet.Err())
		}
	})
}

func TestPeerPortEndsLargeHeaders(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		port := strings.TrimPrefix(c.Member(0).PeerURL(), "http://")
		conn, err := c.Network().Host("127.0.9.9").Dial(t.Context(), port)
		must(t, err)
		defer conn.Close()
		framer := beginHTTP2(t, conn)
		go func() {
			err := framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1})
			field := append([]byte{0, 1, 'a', 100}, strings.Repeat("a", 100)...)
			for i := 0; i < 20 && err == nil; i++ {
				err = framer.WriteContinuation(1, false, bytes.Repeat(field, 100))
			}
		}()
		must(t, conn.SetReadDeadline(time.Now().Add(time.Second)))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the member still waits for more after 200 KiB of headers")
		}
	})
}
