package integrity

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// All keys are deleted, and the history is compacted while the disk of a follower is slow. Until the follower has
// applied the compaction, its hash differs from that of the others, as in etcd. No check may take this for damage.
func TestSlowFollowerIsNotCorrupt(t *testing.T) {
	for name, check := range map[string]cluster.Option{
		"periodic check": periodic(time.Second),
		"hashes of compactions": cluster.Configure(func(c *config.Config) {
			c.Gates.CompactHashCheck, c.CompactHashCheckTime = true, time.Second
		}),
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, check)
				leader, slow := c.Leader().Client(), c.Follower()
				c.Put("a", "1")
				c.Compact(c.Put("b", "1"))
				deleted, err := leader.Delete(t.Context(), "a", clientv3.WithRange("c"))
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Second)
				slow.SlowDisk(10 * time.Second)
				if _, err := leader.Compact(t.Context(), deleted.Header.Revision); err != nil {
					t.Fatal(err)
				}
				time.Sleep(8 * time.Second)
				slow.SlowDisk(0)
				time.Sleep(15 * time.Second)
				if found := corruptAlarms(c); len(found) != 0 {
					t.Errorf("alarms for undamaged members: %x", found)
				}
			})
		})
	}
}
