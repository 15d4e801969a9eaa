package integrity

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A rebuild compares only the histories. If it copied a wrong role, the two copies would outvote the right one.
func TestRebuildPrefersConfirmedSource(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals), cluster.Upkeep(func(u *config.Upkeep) { u.Settle = time.Minute }))
		c.MoveLeader(c.Member(0))
		crashed, damaged := c.Member(1), c.Member(2)
		diverge(crashed, "treasurer")
		damaged.DamageValue("precious")
		_ = read(t, damaged, "k")
		time.Sleep(20 * time.Minute)
		for _, m := range c.Members() {
			if _, err := m.Client().RoleGet(t.Context(), "treasurer"); err != nil {
				t.Errorf("%s: %v", m.Name, err)
			}
			m.Repaired()
		}
	})
}
