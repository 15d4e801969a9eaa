package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/harness/engine"
)

func TestSourcesIncludeTheNamedSnapshots(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, engine.KeptDir), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"monday", "7"} {
		if err := os.WriteFile(engine.KeptPath(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]string{
		"diff monday 7 --prefix monday": "diff FILE 7 --prefix monday", "undo 7 --from=monday": "undo 7 --from=FILE",
		"inspect key monday --data-dir monday": "inspect key monday --data-dir FILE", "get monday": "get monday",
	} {
		pathOf := func(name string) string { return snapshotOrPath(dir, name) }
		got := strings.Join(withSnapshotPaths(strings.Fields(line), pathOf), " ")
		if got != strings.ReplaceAll(want, "FILE", engine.KeptPath(dir, "monday")) {
			t.Errorf("%q becomes %q, want %q", line, got, want)
		}
	}
}

func TestWhoGetsALine(t *testing.T) {
	for _, line := range []string{
		"status", "2", "m2 m3", "KILL leader", "defrag", "defrag 2 5s", "snapshot", "snapshot monday", "alarm nospace",
		"alarm nospce", "compact 7", "restore monday", "check", "check after-cleanup", "set-clock 1 -1h", "expect a|b",
		"help put", "logs", "statsu", "dance 1", "rm greeting", "ls",
	} {
		if script, ok := scriptFor(line); ok {
			t.Errorf("%q is not for the cluster, but becomes %q", line, script)
		}
	}
	for _, line := range []string{
		`put k "a b"`, "put k 'open", "watch k", "maintenance status", "write 20 k 1MB", "etcdctl defrag", "upkeepctl",
		"snapshot save", "snapshot save f.db", "snapshot verify f.db", "alarm list",
		"alarm disarm", "defrag --cluster", "compact $rev",
		"compact 7 --physical", "check f.db", "kill 2; get k", "for i in 1 2; do put k $i; done", "echo v | put k",
		"/opt/Bin/upkeepctl get k", "head -c 9 /dev/zero | bin/upkeepctl put k", "'/my programs/etcdctl' get k",
		"kill %1", "jobs", "id=7", "export A=1", "restore 'my backup.db'", "for m in 1 2\ndo kill $m\ndone", "wait 1h",
	} {
		if script, ok := scriptFor(line); !ok || script != line {
			t.Errorf("%q becomes %q, %v", line, script, ok)
		}
	}
	for line, want := range map[string]string{
		"PUT K V": "put K V", "mem li": "upkeepctl mem li", "-w json get k": "upkeepctl -w json get k",
		"gte k": "upkeepctl gte k", "export": "upkeepctl export", "export --prefix=a": "upkeepctl export --prefix=a",
	} {
		if script, ok := scriptFor(line); !ok || script != want {
			t.Errorf("%q becomes %q, %v, want %q", line, script, ok, want)
		}
	}
}
