package endpoints

import (
	"context"
	"time"
)

// electionsBeforeStatus is the number of election timeouts that a restarted member waits for a leader before it answers requests for its
// status. With the default timeout, the answer still arrives within the 5 s for which etcdctl waits.
const electionsBeforeStatus = 3

// ServeStatusAlone lets a member that has restarted without a majority answer requests for its status. Operators need them to choose the
// survivor with which the cluster continues.
//
// In all other cases, a member accepts no connections before it is ready, because clients send a share of their requests to every endpoint that
// accepts them.
func (e *Servers) ServeStatusAlone(ctx context.Context) {
	for {
		changed := e.Node.LeaderChanged()
		var waited <-chan time.Time
		if e.Node.Lead() == 0 {
			waited = time.After(electionsBeforeStatus * e.Config.ElectionTimeout)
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
		self, _ := e.Health.State.Cluster.Member(e.Health.ID)
		hasServed := len(self.ClientURLs) > 0
		lacksUsers := e.Config.UsersFile != "" && !e.Health.State.Auth.Enabled() // anybody could read the status
		if hasServed && !lacksUsers {
			e.Logger.Warn("found no leader since the start; this member answers only requests for its status until a majority runs")
			e.serveCalls()
			return
		}
	}
}
