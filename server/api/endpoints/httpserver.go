package endpoints

import (
	"math"
	"net/http"
	"time"

	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
	"github.com/upkeep-kv/upkeep/server/config"
)

const (
	// idleTimeout is the time after which a connection without requests is closed.
	idleTimeout = 10 * time.Minute
	// pingTimeout is the time in which a silent client of HTTP/2 must answer a ping. It is long, because the ping may
	// have to follow a large response over a slow link.
	pingTimeout = 4 * time.Minute
	// defaultStreams limits the open requests on a connection unless --max-concurrent-streams does, because no budget
	// counts their memory. Clients and proxies open another connection for more.
	defaultStreams = 1000
)

// newHTTPServer returns a server of net/http that limits the cost of a connection. Anybody may reach it.
func newHTTPServer(handler http.Handler, cfg *config.Config) *http.Server {
	streams := defaultStreams
	if cfg.MaxConcurrentStreams < math.MaxUint32 {
		streams = int(min(cfg.MaxConcurrentStreams, math.MaxInt32))
	}
	return &http.Server{
		Handler:           handler,
		MaxHeaderBytes:    grpcserver.MaxHeaderBytes,
		ReadHeaderTimeout: grpcserver.HeaderTimeout,
		IdleTimeout:       idleTimeout,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: streams,
			// ReadHeaderTimeout does not apply to HTTP/2. But a client cannot answer a ping before it has completed
			// its headers.
			SendPingTimeout: grpcserver.HeaderTimeout,
			PingTimeout:     pingTimeout,
			// No field fits into this table, and 0 would select the default. Before Go 1.26.9, a client that resizes
			// the table evicts its entries while another goroutine uses them, which ends the process (GO-2026-6617).
			MaxEncoderHeaderTableSize: 1,
		},
	}
}
