package server

import (
	"context"
	"time"
)

// electionsBeforeStatus is the number of election timeouts that a restarted member waits for a leader before it answers requests for its
// status. With the default timeout, the answer still arrives within the 5 s for which etcdctl waits.
const electionsBeforeStatus = 3

// serveStatusAlone lets a member that has restarted without a majority answer requests for its status. Operators need them to choose the
// survivor with which the cluster continues.
//
// In all other cases, a member accepts no connections before it is ready, because clients send a share of their requests to every endpoint that
// accepts them.
func (s *Server) serveStatusAlone(ctx context.Context) {
	for {
		changed := s.node.LeaderChanged()
		var waited <-chan time.Time
		if s.node.Lead() == 0 {
			waited = time.After(electionsBeforeStatus * s.cfg.ElectionTimeout)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.life.ready:
			return
		case <-changed:
			continue
		case <-waited:
		}
		self, _ := s.replica.Cluster.Member(s.id)
		hasServed := len(self.ClientURLs) > 0
		lacksUsers := s.cfg.UsersFile != "" && !s.replica.Auth.Enabled() // anybody could read the status
		if hasServed && !lacksUsers {
			s.logger.Warn("found no leader since the start; this member answers only requests for its status until a majority runs")
			s.endpoints.serveCalls()
			return
		}
	}
}
