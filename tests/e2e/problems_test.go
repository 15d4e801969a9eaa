package e2e

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestStatusNamesProblems queries members that cannot serve writes. The output begins with the cause, and arrives
// within the command timeout.
func TestStatusNamesProblems(t *testing.T) {
	t.Parallel()
	upkeep, upkeepctl := proc.Build(t, "upkeep"), proc.Build(t, "upkeepctl")
	// expect waits until the output of `maintenance status` begins with the given problem.
	expect := func(t *testing.T, m *proc.Member, want string) {
		t.Helper()
		wait.ForSuccess(t, "the problem "+want, func() error {
			out, err := exec.Command(upkeepctl, "--endpoints", m.ClientURL, "maintenance", "status").CombinedOutput()
			text := strings.Join(strings.Fields(string(out)), " ")
			if err != nil || !strings.HasPrefix(text, "Problem "+want) {
				return fmt.Errorf("%v:\n%s", err, out)
			}
			return nil
		})
	}
	t.Run("slow disk", func(t *testing.T) {
		t.Parallel()
		m := proc.Prepare(t, upkeep, "m0", t.TempDir()+"/m0", "http://"+ports.Address(t), "--listen-peer-urls=http://127.0.0.1:0")
		m.Append(proc.Steady()...) // the timeout of requests grows with the election timeout
		disk := m.GateSyncs()
		m.Restart()
		if err := disk.Err(); err != nil {
			t.Skipf("system calls cannot be intercepted: %v", err)
		}
		disk.SetDelay(1800 * time.Millisecond)
		expect(t, m, "the disk of m0 is slow: a sync takes")
		for range 3 {
			if _, err := m.Client().Put(t.Context(), "k", "v"); err != nil {
				t.Fatal(err)
			}
		}
		if n := strings.Count(m.Output(), "slow fdatasync"); n != 1 {
			t.Errorf("%d log lines on the slow disk:\n%s", n, m.Output())
		}
		disk.SetDelay(0)
	})
	t.Run("majority", func(t *testing.T) {
		t.Parallel()
		c := proc.Start(t, upkeep, 3)
		c.Members[1].Kill()
		c.Members[2].Kill()
		expect(t, c.Members[0], "there is no leader and writes fail, because m0 reaches 1 of 3 voters and 2 are needed: start m1 and m2, ")
	})
	t.Run("second member", func(t *testing.T) {
		t.Parallel()
		c := proc.Start(t, upkeep, 1)
		peerURL := "http://" + ports.Address(t)
		if _, err := c.Client().MemberAdd(t.Context(), []string{peerURL}); err != nil {
			t.Fatal(err)
		}
		cause := "there is no leader and writes fail, because m0 reaches 1 of 2 voters and 2 are needed: start the new member at " + peerURL
		expect(t, c.Members[0], cause)
		c.Members[0].WaitOutput(regexp.QuoteMeta(cause))
		out, err := exec.Command(upkeepctl, "--endpoints", c.Members[0].ClientURL, "maintenance", "pause").CombinedOutput()
		if err == nil || !strings.Contains(string(out), cause) {
			t.Errorf("a pause without a leader: %v:\n%s", err, out)
		}
	})
}
