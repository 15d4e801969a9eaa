//lint:file-ignore SA1019 The connection of net/http has no method that sends a ping.

package cluster_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// afterCall starts a member with TLS, and returns an HTTP/2 connection whose first request was a gRPC call.
func afterCall(t *testing.T, options ...cluster.Option) (*cluster.Cluster, *http2.ClientConn) {
	ca := certs.NewAuthority(t, "ca")
	pair, client := ca.Issue(t, certs.Spec{IPs: []string{"127.0.1.1"}}), ca.Client(t)
	client.ServerName, client.NextProtos = "127.0.1.1", []string{"h2"}
	c := cluster.Start(t, append(options, cluster.Members(1),
		cluster.TLS(tlsconfig.Settings{CertFile: pair.CertFile, KeyFile: pair.KeyFile}, client))...)
	base := c.Member(0).ClientURL()
	socket, err := c.Network().Host(cluster.ClientHost).Dial(t.Context(), strings.TrimPrefix(base, "https://"))
	must(t, err)
	conn, err := new(http2.Transport).NewClientConn(tls.Client(socket, client))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	resp, err := (&http.Client{Transport: conn}).Post(base+"/etcdserverpb.KV/Range", "application/grpc",
		strings.NewReader("\x00\x00\x00\x00\x03\n\x01a"))
	must(t, err)
	defer resp.Body.Close()
	if _, err := io.ReadAll(resp.Body); err != nil || resp.Trailer.Get("Grpc-Status") != "0" {
		t.Fatalf("the call has ended with %v, %v", resp.Trailer, err)
	}
	return c, conn
}

// A proxy sends gRPC calls and HTTP requests over one connection.
func TestHTTPAfterGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, conn := afterCall(t, cluster.LongRun(), smallPieces())
		client, base := &http.Client{Transport: conn}, c.Member(0).ClientURL()
		large := strings.Repeat("eHh4", 100_000)
		for _, r := range [][4]string{
			{"GET", "/health?serializable=true", "", `200 {"health":"true"`},
			{"HEAD", "/v3/openapi.json", "", "200 "},
			{"GET", "/nothing", "", "404 "},
			{"POST", "/v3/kv/put", `{"key":`, "400 "},
			{"POST", "/v3/kv/put", `{"key":"YQ==","value":"` + large + `"}`, "200 "},
			{"POST", "/v3/kv/range", `{"key":"YQ=="}`, large},
		} {
			if got := request(t, client, r[0], base+r[1], r[2]); !strings.Contains(got, r[3]) {
				t.Errorf("%s %s: %.200s", r[0], r[1], got)
			}
		}
		endless := func(path, begin string) *http.Response {
			body, sender := io.Pipe()
			go fmt.Fprint(sender, begin)
			resp, err := client.Post(base+path, "application/json", body)
			must(t, err)
			t.Cleanup(func() { resp.Body.Close() })
			return resp
		}
		events := bufio.NewScanner(endless("/v3/watch", `{"create_request":{"key":"Yg=="}}`).Body)
		if resp := endless("/v3/kv/put", `{"key":`); resp.StatusCode != http.StatusBadRequest {
			t.Errorf("a body that never ends gets status %d", resp.StatusCode)
		}
		c.Put("b", "v")
		for _, want := range []string{`"created"`, `"events"`} {
			if !events.Scan() || !strings.Contains(events.Text(), want) {
				t.Errorf("the watch has sent %q, %v; want %s", events.Text(), events.Err(), want)
			}
		}
		slow := beginLargeRange(t, c, client)
		c.Compact(c.Put("b", "w"))
		time.Sleep(time.Minute)
		if _, err := io.ReadAll(slow); err == nil {
			t.Error("an aborted response looks complete")
		}
	})
}

// As in etcd, a port with TLS limits pings only if it serves nothing but gRPC.
func TestPingsWithTLS(t *testing.T) {
	for _, forHTTP := range [][]url.URL{nil, {{Scheme: "https", Host: "127.0.1.1:2390"}}} {
		virtual.Test(t, func(t *testing.T) {
			_, conn := afterCall(t, cluster.Configure(func(cfg *config.Config) { cfg.ListenClientHTTPURLs = forHTTP }))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var err error
			for i := 0; i < 8 && err == nil; i++ {
				time.Sleep(time.Second)
				err = conn.Ping(ctx)
			}
			if (err == nil) != (forHTTP == nil) {
				t.Errorf("with the HTTP URLs %v, the pings end with %v", forHTTP, err)
			}
		})
	}
}

// Headers mean the same after a gRPC call as on a new connection.
func TestHeadersOfHTTPAfterGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, conn := afterCall(t)
		client, continued := &http.Client{Transport: conn, Timeout: time.Minute}, 0
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got100Continue: func() { continued++ }})
		for _, r := range []struct{ name, value, path, body string }{
			{"Expect", "100-continue", "/v3/kv/put", `{"key":"YQ=="}`},
			{"X-Trace-Bin", "a-b_", "/v3/kv/put", `{"key":"YQ=="}`},
			{"Grpc-Timeout", "1S", "/v3/watch", `{"create_request":{"key":"Yg=="}}`},
		} {
			target := c.Member(0).ClientURL() + r.path
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(r.body))
			must(t, err)
			req.Header.Set(r.name, r.value)
			resp, err := client.Do(req)
			must(t, err)
			body, err := io.ReadAll(resp.Body)
			if resp.Body.Close(); err != nil || !strings.Contains(string(body), "revision") {
				t.Errorf("with %s, the response is %q, %v", r.name, body, err)
			}
		}
		if continued != 1 {
			t.Errorf("%d requests got the status 100, want 1", continued)
		}
	})
}
