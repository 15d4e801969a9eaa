package mixed

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestStateTransfer checks that a member gets a state transfer if the log no longer has the entries that it missed
// while it was down. The leader runs etcd in one case and Upkeep in the other.
func TestStateTransfer(t *testing.T) {
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	c := proc.Start(t, etcd, 3, "--strict-reconfig-check=false", "--snapshot-count=50", "--snapshot-catchup-entries=10")
	w := startWriter(t, c)
	ours, other := c.Members[0], c.Members[1]
	// By default, Upkeep keeps old log entries for members that are down. Turn this off, so that the member needs a
	// state transfer.
	ours.Setenv("UPKEEP_KEEP_LOG_BYTES", "-1")

	ours.Stop()
	shareEntries(t, c)
	ours.Replace(upkeep, ours.DataDir)
	ours.Restart()
	waitOutput(t, ours, "received and installed database snapshot")
	w.check("Upkeep has etcd's database")

	c.MoveLeader(c.Client(), ours)
	other.Kill()
	shareEntries(t, c)
	other.Restart()
	waitOutput(t, ours, "sent database snapshot")
	w.check("etcd has Upkeep's database")
	c.MoveLeader(c.Client(), other)
	w.check("and leads with it")
}
