package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/metrics"
)

// State is the state of the member. Its methods must be safe for concurrent use.
type State interface {
	// Alarms returns the types of the raised alarms, such as NOSPACE. A type may occur more than once.
	Alarms() []string
	HasLeader() bool
	IsLearner() bool
	// Read executes the cheapest possible read. It is either linearizable, which involves the leader, or reads the state of this member.
	Read(ctx context.Context, linearizable bool) error
	Versions() Versions
	// Vars returns additional values for /debug/vars, which are written as JSON.
	Vars() map[string]any
}

// Versions is the response to /version. Cluster and Storage are empty while they are unknown.
type Versions struct {
	Server  string `json:"etcdserver"`  // version of the API
	Cluster string `json:"etcdcluster"` // version of the cluster
	Storage string `json:"storage"`     // version of the database schema
	Program string `json:"upkeep"`      // version of this program
}

// Config contains the settings of the handlers. State is required.
type Config struct {
	State   State
	Metrics http.Handler // serves /metrics
	Gateway http.Handler // serves /v3/; may be nil
	Console http.Handler // serves /console/; may be nil
	Pprof   bool         // serve /debug/pprof/
	// Requests enables /debug/requests and /debug/events for clients on this machine. They show the traces that golang.org/x/net/trace has
	// recorded in this process.
	Requests bool
	// CheckClient, if not nil, returns an error unless a client at an address may read /debug/.
	CheckClient func(ctx context.Context, address string) error
	// Origins lists the sites whose pages may call the API, in the form that browsers use (http://host:port).
	// "*" means all sites, and nil those on the machine of the browser.
	Origins []string
	// Names lists the host names that the member advertises to clients.
	Names []string
	// Hosts lists the host names that are accepted in requests to the client port without TLS. nil means all names.
	Hosts    []string
	Timeout  time.Duration    // timeout of reads for health checks; 0 means 5 s
	Counters *metrics.Metrics // counts the results of health checks; required if they are called
	Logger   *zap.Logger      // may be nil
}

func (c *Config) fill() {
	c.Timeout = cmp.Or(c.Timeout, 5*time.Second)
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
}

// ClientHandler returns the HTTP handler of the client port.
func ClientHandler(c Config) http.Handler {
	c.fill()
	mux := http.NewServeMux()
	c.handleHealth(mux)
	c.handleVersion(mux)
	c.handleDebug(mux)
	if c.Console != nil {
		mux.Handle("/console/", http.StripPrefix("/console", c.Console))
	}
	if c.Gateway == nil {
		return c.onlyKnownHosts(c.crossOrigin(mux))
	}
	mux.Handle("/v3/", c.Gateway)
	return c.onlyKnownHosts(c.crossOrigin(renameBeta(mux)))
}

// renameBeta also serves the gateway under its former path, /v3beta/.
func renameBeta(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rest, ok := strings.CutPrefix(r.URL.Path, "/v3beta/"); ok {
			r = r.Clone(r.Context())
			r.URL.Path = "/v3/" + rest
		}
		next.ServeHTTP(w, r)
	})
}

// MetricsHandler returns the HTTP handler for --listen-metrics-urls. It serves metrics and health checks.
func MetricsHandler(c Config) http.Handler {
	c.fill()
	mux := http.NewServeMux()
	c.handleHealth(mux)
	return mux
}

// PeerHandler returns the HTTP handler of the peer port, which serves only the version. c needs no field other than State.
func PeerHandler(c Config) http.Handler {
	c.fill()
	mux := http.NewServeMux()
	c.handleVersion(mux)
	return mux
}

func (c Config) handleVersion(mux *http.ServeMux) {
	mux.HandleFunc("/version", func(w http.ResponseWriter, r *http.Request) {
		if !onlyGet(w, r) {
			return
		}
		v := c.State.Versions()
		v.Cluster, v.Storage = cmp.Or(v.Cluster, "not_decided"), cmp.Or(v.Storage, "unknown")
		body, _ := json.Marshal(v) // strings can always be encoded
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(body) // an error means that the client has disconnected
	})
}

// onlyGet reports whether the method is GET, and responds with an error if it is not. As in etcd, HEAD is not allowed either.
func onlyGet(w http.ResponseWriter, r *http.Request) bool {
	if r.Method == http.MethodGet {
		return true
	}
	w.Header().Set("Allow", http.MethodGet)
	http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	return false
}
