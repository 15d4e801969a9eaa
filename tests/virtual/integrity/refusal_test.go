package integrity

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A start cannot know that a command was refused because of damage, so it must not have to apply that command.
func TestCrashAfterRefusal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m, _ := irreparable(t)
		m.Restart() // writes a checkpoint
		m.DamageValue("precious")
		if compareAndSwap(t, m) == nil {
			t.Fatal("the request has succeeded")
		}
		c.Put("later", "")
		m.Kill()
		m.Restart()
		if _, ok := c.Get("later"); !ok {
			t.Error("an acknowledged put is lost")
		}
	})
}
