package integrity

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Members that know of their own damage are no majority against a sound one, even if they do not rebuild themselves.
func TestDamagedMembersAccuseNobody(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		c.MoveLeader(c.Member(2))
		c.Member(0).DamageValue("precious")
		c.Member(1).DamageValue("precious")
		ended := check(t, c)
		if ids := corruptAlarms(c); len(ids) != 0 {
			t.Errorf("CORRUPT is raised for %x: %s", ids, ended.Message)
		}
	})
}
