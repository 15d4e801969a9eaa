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

	"github.com/upkeep-kv/upkeep/tests/internal/writes"
	"github.com/upkeep-kv/upkeep/tests/longrun"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestKillNine kills members at random moments, under load and during defragmentations and compactions. After the last
// restart, every member must have all acknowledged writes.
func TestKillNine(t *testing.T) {
	length := longrun.Length(t, 10*time.Second) / 2
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d members", members), func(t *testing.T) {
			c := proc.Start(t, proc.Build(t, "upkeep"), members, "--snapshot-count=500", "--snapshot-catchup-entries=200")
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
			for time.Now().Before(deadline) {
				m := c.Members[random.IntN(members)]
				time.Sleep(time.Duration(random.IntN(800)) * time.Millisecond) // the moment of the kill must be random, so this is not a wait for a condition
				m.Kill()
				kills++
				m.Restart()
			}
			load.Stop()
			cancel()
			maintenance.Wait()
			if load.Count() == 0 {
				t.Fatal("nothing was written")
			}
			t.Logf("%d kills, %d acknowledged writes, %d defragmentations", kills, load.Count(), defrags.Load())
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
