package maintenance

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestSlowDiskOfAnotherMemberIsNamed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		slow := c.Follower()
		write := func(sync time.Duration) {
			slow.SlowDisk(sync)
			for range 8 {
				if err := putMany(t, c.Leader(), "k", 1, 1); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
		}
		write(2 * time.Second)
		mentions(t, c, "the disk of "+slow.Name+" is slow: a sync takes 2s")
		write(0)
		if problems := statusOf(t, c).Problems; len(problems) > 0 {
			t.Errorf("with a fast disk: %q", problems)
		}
	})
}

// While a full member waits for the long task of another, only the first write waits before it exceeds the quota.
func TestWritesShareTheWaitForRoom(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithBucket(t, time.Hour, new(atomic.Bool), cluster.Members(1))
		m := c.Leader()
		for i, took := 0, time.Duration(0); took < 4*time.Second; i++ {
			if i == 500 {
				t.Fatal("no write has waited")
			}
			start := time.Now()
			if err := putMany(t, m, strconv.Itoa(i%22), 50, 2100); err != nil { // as in churn
				t.Fatal(err)
			}
			took = time.Since(start)
			c.Compact(m.Server().Revision())
			time.Sleep(time.Second / 4)
		}
		start := time.Now()
		if err := putMany(t, m, "0", 50, 2100); err != nil || time.Since(start) > time.Second {
			t.Errorf("the next write took %v: %v", time.Since(start), err)
		}
	})
}
