package integrity

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestDamagedFileIsKeptWhileThereIsRoom(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		m := c.Follower()
		isKept := func() bool {
			kept, _ := filepath.Glob(m.DatabaseFile() + ".damaged-*")
			return len(kept) > 0
		}
		m.DamageValue("precious")
		_ = read(t, m, "k")
		awaitHealed(t, c, m)
		if time.Sleep(time.Minute); !isKept() {
			t.Fatal("the damaged file was deleted although the disk has room")
		}
		m.LeaveOnDisk(100 << 20)
		c.WaitFor(time.Minute, "the deletion of the damaged file", func() bool { return !isKept() })
	})
}
