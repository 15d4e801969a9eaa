package maintenance

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestCostOfRoom measures how much a member copies to make room under random overwrites. With -v, it prints the figures
// for docs/benchmarks.md.
func TestCostOfRoom(t *testing.T) {
	longrun.Only(t)
	const quota, valueBytes, keysInWrite = 16 << 20, 900, 100
	shares := []int64{40, 50, 60, 70, 79}
	if virtual.RaceDetector {
		shares = []int64{50} // a fuller file is copied so often that it takes many minutes
	}
	for _, share := range shares {
		virtual.Test(t, func(t *testing.T) {
			c := cluster.Start(t, cluster.Members(1), cluster.Quota(quota), cluster.Upkeep(recovers), cluster.LongRun(),
				cluster.LogSegments(1<<20),
				cluster.Configure(func(c *config.Config) { c.AutoCompaction.Revisions = 1 }))
			m, rng := c.Leader(), rand.New(rand.NewPCG(1, 2))
			write := func(key func(i int) int) {
				var ops []clientv3.Op
				for i := range keysInWrite {
					ops = append(ops, clientv3.OpPut(fmt.Sprint("k/", key(i)), strings.Repeat("v", valueBytes)))
				}
				if _, err := m.Client().Txn(t.Context()).Then(ops...).Commit(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			keys := 0
			for ; m.Server().Figures().Account.Packed < quota*share/100; keys += keysInWrite {
				write(func(i int) int { return keys + i })
			}
			var written, copied int64
			for ; written < 2*quota; written += keysInWrite * valueBytes {
				order := rng.Perm(keys)
				write(func(i int) int { return order[i] })
			}
			for _, e := range c.Events(0) {
				if e.Kind == schedulepb.Kind_DEFRAG {
					copied += e.Outcome.GetBytes()
				}
			}
			t.Logf("content at %d %%: %.1f bytes copied for each byte written", share, float64(copied)/float64(written))
			if share <= 50 && copied > written {
				t.Error("the recommended share is too high")
			}
		})
	}
}
