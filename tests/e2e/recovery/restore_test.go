package recovery

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestOnlineRestoreByOperator runs an online restore on real processes, with the command and over HTTP.
func TestOnlineRestoreByOperator(t *testing.T) {
	if testing.Short() {
		t.Skip("starts real processes")
	}
	ctl, server := proc.Build(t, "upkeepctl"), proc.Build(t, "upkeep")
	m := proc.Start(t, server, 1, "--log-level=error").Members[0]
	upkeepctl := func(want string, args ...string) string {
		t.Helper()
		out, err := exec.Command(ctl, append([]string{"--endpoints", m.ClientURL}, args...)...).CombinedOutput()
		// The output is wrapped to the width of a terminal.
		if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
			t.Fatalf("upkeepctl %v: %v\n%s\nwant %q", args, err, out, want)
		}
		return string(out)
	}
	upkeepctl("OK", "put", "k", "old")
	backup := filepath.Join(t.TempDir(), "backup.db")
	upkeepctl("saved", "snapshot", "save", backup)
	upkeepctl("OK", "put", "k", "new")
	hash := hashOf(t, backup)
	upkeepctl("confirm the file's hash with --confirm", "restore", "--online", backup)
	upkeepctl("that of the snapshot is "+hash, "restore", "--online", backup, "--confirm", "deadbeef")
	upkeepctl("The cluster is back at revision 2", "restore", "--online", backup, "--confirm", hash)
	upkeepctl("old", "get", "k")
	upkeepctl("OK", "put", "k", "newer")
	upkeepctl("nothing was restored: the history does not hold revision 2", "restore", "--online", "--to-revision", "2")

	content, err := os.ReadFile(backup)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ query, want string }{
		{"confirm=deadbeef", "400 "},
		{"confirm=deadbeef", "that of the snapshot is " + hash},
		{"hash=" + hash, "there is no such parameter"},
		{"confirm=" + hash, "200 "},
		{"confirm=" + hash, `"restored_revision"`},
	} {
		code, text := proc.Post(t, m.ClientURL+"/v3/snapshot/restore?"+c.query, "application/octet-stream", string(content))
		if got := fmt.Sprint(code, " ", text); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", c.query, got, c.want)
		}
	}
	upkeepctl("old", "get", "k")
	m.Kill()
	m.Restart()
	upkeepctl("old", "get", "k")
	upkeepctl("1 of 1 members were compared", "maintenance", "check")
	upkeepctl("no other to rebuild it from", "maintenance", "rebuild", "m0")
}

// hashOf returns the hash of a snapshot, with which a user confirms an online restore.
func hashOf(t *testing.T, path string) string {
	t.Helper()
	info, err := snapshot.Status(t.Context(), path, snapshot.FileOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", info.Hash)
}
