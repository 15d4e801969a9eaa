package recovery

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestWipedMemberOfEtcd: members that take over etcd's directories must detect a member whose directory was emptied,
// although etcd does not record how far the log of a member reached. Members with complete directories must start
// normally.
func TestWipedMemberOfEtcd(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Peer(t, "etcd"), 3)
	put(t, c.Client(), "before", "1")
	c.Members[0].Stop()
	put(t, c.Members[2].Client(), "acknowledged", "1")
	c.Members[1].Stop()
	c.Members[2].Stop()
	for _, m := range c.Members {
		m.Replace(proc.Build(t, "upkeep"), m.DataDir)
	}
	wipe(t, c.Members[1])
	c.Members[1].Launch()
	c.Members[0].Launch()
	refuses(t, c.Members[1])
	c.Members[2].Restart()
	checkValue(t, c.Members[0], "acknowledged", "1")
	c.Members[1].Append("--rebuild-from-peers")
	c.Members[1].Restart()
	checkValue(t, c.Members[1], "acknowledged", "1")
	checkSecondVotes(t, c)
}
