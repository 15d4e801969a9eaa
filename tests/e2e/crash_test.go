package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
)

// TestKillNine kills members at random moments, under load and during defragmentations and compactions. After the last
// restart, every member must have all acknowledged writes.
func TestKillNine(t *testing.T) {
	length := longrun.Length(t, 0) / 2
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d members", members), func(t *testing.T) {
			// Elections are short, because many kills cause one. The clients expect errors anyway.
			c := proc.Start(t, proc.Build(t, "upkeep"), members, "--snapshot-count=500", "--snapshot-catchup-entries=200", "--election-timeout=1000")
			load := writes.StartCounters(t, 8, 0, c.Client())
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var maintenance sync.WaitGroup
			var defrags atomic.Int64
			for _, m := range c.Members {
				client := m.Client()
				maintenance.Go(func() { maintain(ctx, client, &defrags) })
			}
			deadline := time.Now().Add(length)
			random := rand.New(rand.NewPCG(uint64(members), 7))
			kills := 0
			for kills < 6 || time.Now().Before(deadline) {
				m := c.Members[random.IntN(members)]
				enough := load.Count() + 1 + random.Int64N(500)
				wait.Until(t, "further writes", func() bool { return load.Count() >= enough })
				m.Kill()
				kills++
				m.Restart()
			}
			load.Stop()
			cancel()
			maintenance.Wait()
			t.Logf("%d kills, %d acknowledged writes, %d defragmentations", kills, load.Count(), defrags.Load())
			// The checks do not expect an election.
			c.Kill()
			for _, m := range c.Members {
				m.Append(proc.Steady()...)
			}
			c.Restart()
			load.CheckAll(c)
			writes.CheckHashes(t, c)
		})
	}
}

// maintain compacts and defragments one member until ctx ends, and counts the defragmentations. Errors are expected while the member is down.
func maintain(ctx context.Context, client *clientv3.Client, defrags *atomic.Int64) {
	for ctx.Err() == nil {
		once, cancel := context.WithTimeout(ctx, 5*time.Second)
		if resp, err := client.Get(once, "x"); err == nil {
			_, _ = client.Compact(once, resp.Header.Revision)
		}
		if _, err := client.Defragment(once, client.Endpoints()[0]); err == nil {
			defrags.Add(1)
		}
		cancel()
	}
}
