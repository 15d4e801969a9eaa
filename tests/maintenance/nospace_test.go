package maintenance

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const smallQuota = 1_000_000

func withoutRecovery() cluster.Option {
	return cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace = false })
}

// A client that is refused must find the alarm at once, and the alarm must not return after the client has disarmed it.
func TestAlarmComesBeforeTheRefusal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(smallQuota), withoutRecovery())
		m := c.Follower()
		c.SlowLink(m, c.Leader(), 20*time.Millisecond, 0)
		for range 2 {
			if _, err := m.Client().Put(t.Context(), "k", strings.Repeat("x", smallQuota)); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Fatal(err)
			}
			if len(m.Server().Alarms()) != 1 {
				t.Fatal("the put was refused before the alarm was raised")
			}
			c.Disarm()
		}
		time.Sleep(10 * time.Second)
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Errorf("after the disarm: %v", alarms)
		}
	})
}

// The files grow beyond the quota only after the disarm, when an earlier put is committed. Only a later put may raise the alarm again.
func TestEarlierGrowthRaisesNoAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(smallQuota), withoutRecovery(),
			cluster.Configure(func(c *config.Config) { c.BackendBatchInterval = 5 * time.Second }))
		roomy := c.Member(0)
		roomy.SetQuota(10 * smallQuota)
		put := func(m *cluster.Member, key string) error {
			_, err := m.Client().Put(t.Context(), key, strings.Repeat("x", smallQuota))
			return err
		}
		if err := put(roomy, "a"); err != nil {
			t.Fatal(err)
		}
		if err := put(c.Member(1), "b"); !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatal(err)
		}
		c.Disarm()
		time.Sleep(10 * time.Second)
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Fatalf("after the disarm: %v", alarms)
		}
		if err := put(roomy, "c"); err != nil {
			t.Fatal(err)
		}
		c.Wait("both full members to raise the alarm", func() bool { return len(c.Alarms()) == 2 })
	})
}
