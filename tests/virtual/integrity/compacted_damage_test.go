package integrity

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Once a compaction has deleted the damaged change, no record of the damage may keep the member from starting.
func TestCrashAfterDamageIsCompacted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m, _ := irreparable(t)
		m.DamageValue("precious")
		_ = read(t, m, "k")
		c.Compact(c.Put("k", "new"))
		c.WaitFor(10*time.Minute, "the damage to be gone", func() bool { return len(m.Status().Errors) == 0 })
		m.Repaired()
		time.Sleep(time.Minute)
		c.Compact(c.Put("k", "newer")) // the checkpoint no longer fits
		time.Sleep(time.Second)
		m.Kill()
		m.Restart()
	})
}
