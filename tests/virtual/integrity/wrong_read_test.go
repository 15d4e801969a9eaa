package integrity

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// If a read was wrong and the file is right, the member serves again without a repair.
func TestVerdictEndsWithItsCause(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		m := c.Follower()
		m.DamageValue("precious")
		_ = read(t, m, "k")
		time.Sleep(3 * time.Minute)
		if len(m.Status().Errors) == 0 {
			t.Fatal("the member has forgotten damage that is still there")
		}
		m.DamageValue("qrecious") // flips the bit back
		c.WaitFor(2*time.Minute, "the member to serve", func() bool { return read(t, m, "k") == nil })
		m.Repaired()
	})
}
