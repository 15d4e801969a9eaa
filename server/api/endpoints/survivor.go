package endpoints

import (
	"context"
	"net/http"
	"path"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// electionsBeforeStatus is the number of election timeouts that a restarted member waits for a leader before it answers requests for its
// status. With the default timeout, the answer still arrives within the 5 s for which etcdctl waits.
const electionsBeforeStatus = 3

// ServeStatusAlone lets a member that has restarted without a majority answer requests for its status. Operators need them to choose the
// survivor with which the cluster continues.
//
// Apart from this and ServeBesideRival, a member accepts no gRPC connections before it is ready, because clients send a
// share of their requests to every endpoint that accepts them.
func (e *Servers) ServeStatusAlone(ctx context.Context) {
	for {
		changed := e.Self.Node.LeaderChanged()
		var waited <-chan time.Time
		if e.Self.Node.Lead() == 0 {
			waited = time.After(electionsBeforeStatus * e.Self.Config.ElectionTimeout)
		}
		select {
		case <-ctx.Done():
			return
		case <-e.Life.Ready:
			return
		case <-changed:
			continue
		case <-waited:
		}
		self, _ := e.Self.Cluster.Member(e.Self.ID)
		if self.HasPublished() && !e.lacksUsers() {
			e.Self.Logger.Warn("found no leader since the start; " +
				"this member answers only requests for its status until the cluster has quorum")
			e.serveStatus()
			return
		}
	}
}

// lacksUsers reports whether anybody could read the status, although the member is meant to have users.
func (e *Servers) lacksUsers() bool {
	return e.Self.Config.UsersFile != "" && !e.Self.Auth.Enabled()
}

// ServeBesideRival serves the status, the metrics and the health checks of a member that does not become ready while
// there are two clusters. rival returns an error if there are.
func (e *Servers) ServeBesideRival(ctx context.Context, rival func() error) {
	for routine.Sleep(ctx, electionsBeforeStatus*e.Self.Config.ElectionTimeout) == nil && !e.Life.IsReady() {
		if rival() != nil && !e.lacksUsers() {
			e.serveStatus()
			return
		}
	}
}

// serveStatus accepts the clients of a member that does not expect to become ready soon. They can read its status, and
// their other requests fail at once, so that they try another member.
func (e *Servers) serveStatus() {
	e.refuse()
	e.serveCalls()
	e.servePages()
}

// ServeProbes serves the health checks, the version and the metrics on the client port if the start takes long,
// whatever the reason is. Otherwise, monitoring could not see a member without quorum.
func (e *Servers) ServeProbes(ctx context.Context) {
	if routine.Sleep(ctx, electionsBeforeStatus*e.Self.Config.ElectionTimeout) == nil {
		e.servePages()
	}
}

// onlyProbesUntilReady holds back all other requests until the member is ready. Like calls over gRPC, they wait, or
// fail after serveStatus.
func (e *Servers) onlyProbesUntilReady(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !e.Life.IsReady() && !isProbe(r.URL.Path) {
			select {
			case <-e.Life.Ready:
			case <-e.refusing.Done():
			case <-r.Context().Done():
			}
			if !e.Life.IsReady() {
				http.Error(w, "this member serves no clients yet; its status says why", http.StatusServiceUnavailable)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// isProbe reports whether a path belongs to the health checks, the version or the metrics.
func isProbe(urlPath string) bool {
	switch urlPath {
	case "/health", "/livez", "/readyz", "/version", "/metrics":
		return true
	}
	parent := path.Dir(urlPath) // of a single check
	return parent == "/livez" || parent == "/readyz"
}
