package selfcheck

import (
	"testing"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/etcdpeer"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// A new member that replays the log calls former members. Whoever has their addresses today, a refusal from there must not stop it.
func TestFormerMemberRefuses(t *testing.T) {
	c := clusterOf(t, membership.Member{ID: 1}, membership.Member{ID: 2})
	for _, reason := range []error{transport.ErrMemberMismatch, etcdpeer.ErrRefused} {
		checker := New(Config{
			Self: selfIn(c, 3), LogEnd: raftnode.Position{Term: 2, Index: 9},
			Fail: func(err error) { t.Errorf("the member stops: %v", err) },
		})
		checker.Refused(2, reason)
	}
}
