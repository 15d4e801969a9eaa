package recovery

import (
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestMemberFromThePast: the directory of member 1 is replaced with an old copy, which lacks an acknowledged write.
// Member 0 was down during this write. But before that, member 1 had published how far its log reached, which was
// already beyond the end of the copy. Member 0 has received this, so it must keep member 1 from voting.
func TestMemberFromThePast(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3)
	put(t, c.Client(), "before", "1")
	// Member 1 must not be the leader. Otherwise, its stop would cause an election, which adds an entry to the log.
	c.MoveLeader(c.Client(), c.Members[2])
	old := filepath.Join(t.TempDir(), "old")
	c.Members[1].Stop()
	memberfiles.Copy(t, c.Members[1].DataDir, old)
	before := c.Members[0].Status().RaftAppliedIndex
	c.Members[1].Restart()
	// After its start, member 1 publishes how far its log reaches. This adds an entry to the log, so member 1 publishes
	// the new end, too. Wait until member 0 has received both, because only the second one is beyond the end of the
	// copy.
	wait.Until(t, "the member publishes the end of its log", func() bool { return c.Members[0].Status().RaftAppliedIndex >= before+2 })
	c.Members[0].Stop()
	put(t, c.Members[2].Client(), "acknowledged", "1")
	c.Members[1].Stop()
	c.Members[2].Stop()

	wipe(t, c.Members[1])
	memberfiles.Copy(t, old, c.Members[1].DataDir)
	c.Members[1].Launch()
	c.Members[0].Launch()
	refuses(t, c.Members[1])
	c.Members[2].Launch()
	for _, m := range []*proc.Member{c.Members[0], c.Members[2]} {
		m.WaitReady()
		checkValue(t, m, "acknowledged", "1")
	}
	c.Members[1].Append("--rebuild-from-peers")
	c.Members[1].Restart()
	checkValue(t, c.Members[1], "acknowledged", "1")
	checkSecondVotes(t, c)
}
