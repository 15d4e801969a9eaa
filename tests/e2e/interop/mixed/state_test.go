package mixed

import (
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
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
	last := ours.Status().RaftIndex
	shareEntries(t, c)
	awaitTrim(t, ours, last+50)
	other.Restart()
	waitOutput(t, ours, "sent database snapshot")
	w.check("etcd has Upkeep's database")
	c.MoveLeader(c.Client(), other)
	w.check("and leads with it")
}

var savedSnapshot = regexp.MustCompile(`"saved snapshot[^}]*"snapshot-index":(\d+)`)

// awaitTrim waits until a member has saved a snapshot after the given index. Upkeep trims its log before it saves a snapshot.
func awaitTrim(t *testing.T, m *proc.Member, after uint64) {
	t.Helper()
	wait.Until(t, m.Name+" has trimmed its log", func() bool {
		return slices.ContainsFunc(savedSnapshot.FindAllStringSubmatch(m.Output(), -1), func(match []string) bool {
			index, err := strconv.ParseUint(match[1], 10, 64)
			return err == nil && index > after
		})
	})
}
