package identity

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestKilledWhileReadmitted empties the directory of a member, and kills the member during its readmission, just before
// a random change to the directory. The next start must complete the readmission.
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
		died := make(chan struct{})
		changes.Ask(func(change proc.Change) bool {
			switch change.Call {
			case "write", "sync", "size", "allocate":
				return false
			}
			if seen++; seen == killAt {
				close(died)
				return true
			}
			return false
		})
		m.Launch()
		if killAt > 0 {
			select {
			case <-died:
				<-m.Exited()
			case <-time.After(20 * time.Second): // the member was not killed, because it made fewer changes than in the first run
			}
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
	for range 8 {
		at := 1 + rand.IntN(steps)
		t.Logf("killed before change %d of %d", at, steps)
		comeBack(at)
	}
	m.Restart()
	checkSecondVotes(t, c)
}
