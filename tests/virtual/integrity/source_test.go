package integrity

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A rebuild compares only the histories. If it copied a wrong role, the two copies would outvote the right one.
func TestRebuildPrefersConfirmedSource(t *testing.T) {
	t.Run("all members heal", func(t *testing.T) { rebuildBesideWrongRole(t, true) })
	t.Run("the member with the wrong role does not", func(t *testing.T) { rebuildBesideWrongRole(t, false) })
}

func rebuildBesideWrongRole(t *testing.T, crashedHeals bool) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals), cluster.Upkeep(func(u *config.Upkeep) { u.Settle = time.Minute }))
		c.MoveLeader(c.Member(0))
		crashed, damaged := c.Member(1), c.Member(2)
		crashed.Reconfigure(func(c *config.Config) { c.RebuildFromPeers = crashedHeals })
		diverge(crashed, "treasurer")
		damaged.DamageValue("precious")
		_ = read(t, damaged, "k")
		time.Sleep(20 * time.Minute)
		for _, m := range c.Members() {
			if _, err := m.Client().RoleGet(t.Context(), "treasurer"); err != nil && (m != crashed || crashedHeals) {
				t.Errorf("%s: %v", m.Name, err)
			}
			m.Repaired()
		}
	})
}

// A member that has received a state transfer is enough as a source, even while the third member is down.
func TestSourceAfterTransfer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals), keepsLittleLog())
		lost, source, damaged := c.Member(0), c.Member(1), c.Member(2)
		c.MoveLeader(lost)
		source.Stop()
		time.Sleep(time.Minute)
		for range 300 {
			c.Put("other", strings.Repeat("v", 1000))
		}
		time.Sleep(time.Minute)
		source.Restart()
		if time.Sleep(time.Minute); !source.Server().Replica().Store.Unconfirmed() {
			t.Fatal("the source is confirmed")
		}
		lost.Stop()
		time.Sleep(time.Minute)
		damaged.DamageValue("precious")
		_ = read(t, damaged, "k")
		time.Sleep(5 * time.Minute)
		if err := read(t, damaged, "k"); err != nil {
			t.Errorf("the member has not healed: %v", err)
		}
		damaged.Repaired()
	})
}
