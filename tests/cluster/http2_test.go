package cluster_test

import (
	"context"
	"math"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// --max-concurrent-streams also applies to JSON over HTTP/2, instead of the 250 streams that net/http allows.
func TestStreamsOfHTTP2(t *testing.T) {
	for limit, want := range map[uint32]int{20: 20, math.MaxUint32: math.MaxInt32} {
		virtual.Test(t, func(t *testing.T) {
			ca := certs.NewAuthority(t, "ca")
			pair, client := ca.Issue(t, certs.Spec{IPs: []string{"127.0.1.1"}}), ca.Client(t)
			client.ServerName = "" // taken from the URL
			c := cluster.Start(t, cluster.Members(1),
				cluster.TLS(tlsconfig.Settings{CertFile: pair.CertFile, KeyFile: pair.KeyFile}, client),
				cluster.Configure(func(cfg *config.Config) { cfg.MaxConcurrentStreams = limit }))
			transport := &http.Transport{
				TLSClientConfig: client.Clone(), ForceAttemptHTTP2: true,
				DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
					return c.Network().Host("127.0.9.9").Dial(ctx, address)
				},
			}
			url := c.Member(0).ClientURL()
			conn, err := transport.NewClientConn(t.Context(), "https", strings.TrimPrefix(url, "https://"))
			must(t, err)
			defer conn.Close()
			watch := strings.NewReader(`{"create_request":{"key":"YQ=="}}`)
			resp, err := (&http.Client{Transport: conn}).Post(url+"/v3/watch", "application/json", watch)
			must(t, err)
			defer resp.Body.Close()
			if got := conn.Available(); got != want-1 {
				t.Errorf("with a limit of %d and one watch, the client may open %d more streams", limit, got)
			}
		})
	}
}
