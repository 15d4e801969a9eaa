package responder

import (
	"context"
	"net/netip"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/perimeter"
	"github.com/upkeep-kv/upkeep/server/cluster/selfcheck"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/lone"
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
			me := lone.Start(t, settings).Self
			guard := perimeter.New(perimeter.Config{
				Settings: settings, Cluster: me.Cluster, Transport: me.Transport, Logger: me.Logger,
				Lookup: func(context.Context, string) ([]netip.Addr, error) { return nil, nil },
			})
			var running sync.WaitGroup
			running.Go(func() { guard.Run(t.Context()) })
			t.Cleanup(running.Wait)
			check := selfcheck.New(selfcheck.Config{Self: me, KnownLineage: 1})
			m := New(Config{Self: me, SelfCheck: check, Guard: guard})
			m.answer(t.Context(), host, &peerpb.JoiningQuestion{From: &peerpb.JoiningMachine{
				ClusterId: 2, PeerUrls: []string{"http://" + host + ":2380"}, List: []string{listed + ":2380"},
			}})
			if m.Rival() == nil || (m.Competitor() != nil) != competes {
				t.Errorf("%s: the rival is %v, and the competitor is %v", host, m.Rival(), m.Competitor())
			}
		})
	}
}
