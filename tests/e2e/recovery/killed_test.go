package recovery

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestKilledWhileReadmitted empties the directory of a member, and kills the member during its readmission, just before
// one of its changes to the directory. The next start must complete the readmission.
func TestKilledWhileReadmitted(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3, "--rebuild-from-peers")
	put(t, c.Client(), "acknowledged", "1")
	m := c.Members[1]
	m.Stop()
	changes := m.WatchChanges(m.DataDir)
	// comeBack starts the member with an emptied directory, and returns how many files it creates, renames and removes
	// until it is ready. If killAt is not 0, the member is killed before the change with this number, and starts again.
	comeBack := func(killAt int) (seen int) {
		wipe(t, m)
		changes.Ask(func(change proc.Change) bool {
			switch change.Call {
			case "write", "sync", "size", "allocate":
				return false
			}
			seen++
			return seen == killAt
		})
		m.Launch()
		if killAt > 0 {
			m.ReadyOrEnded() // it is not killed if it makes fewer changes than in the first run
			changes.Ask(nil)
			m.Kill()
			m.Launch()
		}
		m.WaitReady()
		changes.Ask(nil)
		checkValue(t, m, "acknowledged", "1")
		m.Stop()
		return seen
	}
	steps := comeBack(0)
	if err := changes.Err(); err != nil {
		t.Skipf("system calls cannot be intercepted: %v", err)
	}
	const kills = 8
	for i := range kills {
		at := 1 + i*(steps-1)/(kills-1)
		t.Logf("killed before change %d of %d", at, steps)
		comeBack(at)
	}
	m.Restart()
	checkSecondVotes(t, c)
}
