package joining

import (
	"context"
	"net"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/perimeter"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A pod with a Competitor is not ready, so an unlisted machine could otherwise take all pods out of their Service.
func TestOnlyOwnMachinesCompete(t *testing.T) {
	const listed, unlisted = "203.0.113.2", "203.0.113.66" // reserved for documentation
	for host, competes := range map[string]bool{listed: true, unlisted: false} {
		virtual.Test(t, func(t *testing.T) {
			settings, err := config.Parse([]string{"--join=203.0.113.1," + listed}, nil)
			if err != nil {
				t.Fatal(err)
			}
			cluster, yes := membership.New(1, 0), func() bool { return true }
			offline, err := transport.New(transport.Config{
				FS: vfs.OS{}, SnapDir: t.TempDir(),
				Dial: func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(offline.Close)
			guard := perimeter.New(perimeter.Config{
				Settings: settings, Cluster: cluster, Transport: offline, Logger: zap.NewNop(),
			})
			var running sync.WaitGroup
			running.Go(func() { guard.Run(t.Context()) })
			t.Cleanup(running.Wait)
			m := NewResponder(ResponderConfig{
				ID: 1, ClusterID: 1, Settings: settings, Cluster: cluster, Guard: guard, Logger: zap.NewNop(),
				Lineage: func() uint64 { return 1 }, Revision: func() int64 { return 1 }, HasLeader: yes, IsReady: yes,
				LogReaches: func() raftnode.Position { return raftnode.Position{} },
			})
			m.answer(t.Context(), host, &peerpb.JoiningQuestion{From: &peerpb.JoiningMachine{
				ClusterId: 2, PeerUrls: []string{"http://" + host + ":2380"}, List: []string{listed + ":2380"},
			}})
			if m.Rival() == nil || (m.Competitor() != nil) != competes {
				t.Errorf("%s: the rival is %v, and the competitor is %v", host, m.Rival(), m.Competitor())
			}
		})
	}
}
