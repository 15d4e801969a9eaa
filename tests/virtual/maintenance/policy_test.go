package maintenance

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// An operator changes parts of the policy. All other parts stay as they are, and parts that were never changed still
// follow the flags. Invalid values are refused with a single reason.
func TestPolicyByOperator(t *testing.T) {
	if testing.Short() {
		t.Skip("starts real processes")
	}
	ctl, server := proc.Build(t, "upkeepctl"), proc.Build(t, "upkeep")
	backups := filepath.Join(t.TempDir(), "b")
	m := proc.Start(t, server, 1, "--log-level=error", "--upkeep-settle=1s").Members[0]
	run := func(args ...string) string {
		t.Helper()
		out, _ := exec.Command(ctl, append([]string{"--endpoints", m.ClientURL, "maintenance", "policy"}, args...)...).CombinedOutput()
		for line := range strings.Lines(string(out)) {
			isCommand := strings.HasPrefix(line, "`upkeepctl ") // it could not be pasted if it were wrapped
			isError := strings.HasPrefix(line, "Error:") || strings.Contains(line, " ^ ")
			if len(line) > 81 && !strings.Contains(line, backups) && !isCommand && !isError {
				t.Errorf("%v: a line is wider than 80 columns: %q", args, line)
			}
		}
		return strings.Join(strings.Fields(string(out)), " ")
	}
	expect := func(want string, args ...string) {
		t.Helper()
		if got := run(args...); !strings.Contains(got, want) {
			t.Errorf("%v:\n%s\nwant %q", args, got, want)
		}
	}
	for _, c := range []struct {
		want string
		args []string
	}{
		{"must not be negative", []string{"--min-interval", "-1s"}},
		{"must not be negative", []string{"--check-interval", "-1s"}},
		{"must not be negative", []string{"--settle", "-1s"}},
		{"must not be negative", []string{"--recover-keep-revisions", "-1"}},
		{"must not be negative", []string{"--backup-to", backups, "--backup-keep-count", "-1"}},
		{"invalid rule", []string{"--rule", "free >"}},
		{"expected a figure", []string{"--rule", ""}},
		{"invalid schedule", []string{"--backup-window", "sometimes"}},
		{"absolute", []string{"--backup-to", "relative/path"}},
		{"neither the full nor the incremental interval", []string{"--backup-to", backups, "--backup-full-interval", "0", "--backup-incremental-interval", "0"}},
	} {
		out := run(append([]string{"set"}, c.args...)...)
		if !strings.Contains(out, c.want) || strings.Count(out, "Error:") != 1 {
			t.Errorf("%v: %s, want %q", c.args, out, c.want)
		}
	}
	expect("from the flags Defragment yes", "get")
	expect("Compare members: interval every 24h -> every 2h", "set", "--check-interval", "2h")
	expect("Back up no -> yes Back up: to nowhere -> "+backups, "set", "--backup-to", backups)
	expect("Back up: keep count 7 -> no limit", "set", "--backup-keep-age", "720h") // 7 is only the default
	expect("Back up: keep count no limit -> 7", "set", "--backup-keep-count", "7")
	expect("Back up: keep count 7 -> 3", "set", "--backup-keep-count", "3")
	expect("Compare members yes -> no", "set", "--check-interval", "0")
	expect("Nothing has changed", "set", "--check-interval", "0")
	expect("to "+backups, "get")

	// After a restart with new flags, the new defragmentation rule applies, because no command has changed the rule.
	// The keep count stays at 3, because a command has changed it.
	m.Stop()
	m.Append("--upkeep-defrag-rule", "free > 3GiB", "--upkeep-backup-keep-count=9")
	m.Restart()
	expect("rule free > 3GiB", "get")
	expect("keep count 3", "get")
	expect("rule free > 3GiB -> free > 2GiB", "set", "--rule", "free > 2GiB")
	expect("Settle 1s", "get")
	expect("The flags of the leader apply again. Defragment: rule free > 2GiB -> free > 3GiB", "reset")
	expect("Defragment yes -> no Defragment: rule free > 3GiB -> none", "set", "--defrag=false", "--rule", "")
}
