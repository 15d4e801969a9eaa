package command

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// shownInTerminal returns the output of a function that writes to a terminal.
func shownInTerminal(t *testing.T, write func(io.Writer)) string {
	t.Helper()
	terminal, tty, err := pty.Open()
	if err != nil {
		t.Skipf("no pseudo terminal: %v", err)
	}
	defer terminal.Close()
	go func() {
		defer tty.Close()
		write(tty)
	}()
	shown, _ := io.ReadAll(terminal) // returns an error when the other side is closed
	return string(shown)
}

// Logs are text in a terminal. They are JSON for scripts, and under etcd's names.
func TestLogsInTerminal(t *testing.T) {
	t.Setenv("ETCDCTL_API", "3")
	t.Setenv("ETCDCTL_\x1b[31m", "secret")
	db := filepath.Join(newDataDir(t, t.TempDir()), "member", "snap", "db")
	restoreAs := func(name string) func(io.Writer) {
		args := []string{"snapshot", "restore", db, "--skip-hash-check", "--data-dir", t.TempDir()}
		return func(out io.Writer) { RunAs(name, args, nil, out, out) }
	}

	shown := shownInTerminal(t, restoreAs("upkeepctl")) + shownInTerminal(t, func(out io.Writer) {
		RunAs("upkeepctl", []string{"get", "k", "--endpoints=" + ports.Address(t), "--cacert=missing"}, nil, out, out)
	})
	for text, want := range map[string]bool{
		"Warning: unrecognized environment variable": true, "restored into": true,
		`{"level"`: false, "ETCDCTL_API": false, "\x1b[31m": false, "secret": false,
	} {
		if strings.Contains(shown, text) != want {
			t.Errorf("whether the terminal shows %q should be %v: %q", text, want, shown)
		}
	}

	var piped strings.Builder
	restoreAs("upkeepctl")(&piped)
	for _, got := range []string{piped.String(), shownInTerminal(t, restoreAs("etcdutl"))} {
		if !strings.Contains(got, `"msg":"restored snapshot"`) {
			t.Errorf("a script gets %q", got)
		}
	}
}
