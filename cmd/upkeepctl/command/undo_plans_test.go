package command

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

func (o operator) reads(path string) string {
	o.t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		o.t.Fatal(err)
	}
	return string(content)
}

func (o operator) saves(path, content string) {
	o.t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		o.t.Fatal(err)
	}
}

func cachedFiles() []string {
	paths, _ := filepath.Glob("cache/upkeep/undo/*")
	return paths
}

func TestEditedPlan(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		o.does("put z 1", "put a 1", "put b 1", "put a 2", "del b", "put c 2", "undo 5..7 --dry-run --plan p",
			"undo 5..7 --dry-run", "compaction 7")
		if info, err := os.Stat("p"); err != nil || (info.Mode().Perm() != 0o600 && runtime.GOOS != "windows") {
			t.Errorf("others may read the plan: %v, %v", info, err)
		}
		o.sees("undo 5..7 --plan p", exitError, "undo --plan p")
		plan := o.reads("p")
		o.saves("p", strings.Replace(plan, `"c" was`, `"c" is`, 1))
		o.sees("undo --plan p", exitError, "line 5 is malformed")
		edited := strings.Replace(plan, `"b" was 0 later 0 put 0 "1"`+"\n", "", 1)
		o.saves("p", "\ufeff"+strings.ReplaceAll(strings.TrimSpace(edited), "\n", "\r\n"))
		o.gets("undo --plan p", exitOK, "Restored 1 key and deleted 1 key. The undo is revision 8.")
		o.saves("notes", "precious")
		o.sees("undo 8 --plan notes", exitError, "replaces only a plan")
		if files := cachedFiles(); len(files) > 0 {
			t.Errorf("the cache has %s", files)
		}
	})
}

func TestUndoWithoutACacheDirectory(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		o.saves("cache", "a file")
		o.does("put a 1", "del a", "undo 3")
		o.gets("diff 2", exitOK)
	})
}

func TestRevisionsOfAnotherClusterAreRefused(t *testing.T) {
	other := filepath.Join(t.TempDir(), "other.db")
	asOperator(t, func(t *testing.T, o operator) { o.does("put a other", "put a 2", "snapshot save "+other) })
	asOperator(t, func(t *testing.T, o operator) {
		o.does("put a own", "put a 2", "snapshot save own.db")
		o.sees("undo 3 --force --from "+other, exitError, "belongs to another cluster")
		o.does("del a", "compaction 4")
		o.sees("undo 3 --from "+other, exitError, "add --force")
		o.sees("undo 3 --from own.db --force", exitSkipped, "skipped a")
		o.sees("undo 4 --from own.db", exitError, "has the revisions 1 to 3, but not 4")
	})
}

func TestKeysThatTheMemberRefuses(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		_, granted, _ := o.run("lease grant 600")
		lease := " --lease " + strings.Fields(granted)[1]
		o.saves("large.json", `{"app/large": "`+strings.Repeat("v", 3<<20)+`"}`)
		o.does("import large.json", "put app/leased 1"+lease, "put other 1"+lease, "put app/plain 1",
			"del app/ --prefix", "user add root:pw", "user grant-role root root", "user add ann:pw", "role add app",
			"role grant-permission app readwrite app/ --prefix", "user grant-role ann app", "auth enable")
		o.sees("undo 6 --prefix app/ --leases --user ann:pw", exitSkipped,
			"skipped app/leased: the member refuses it: etcdserver: permission denied\nRestored 2 keys")
		o.does("compaction 8 --user root:pw")
		o.sees("undo 6 --user root:pw", exitError, "is the plan of an unfinished undo")
		o.sees("undo 6 --prefix app/ --leases --user root:pw", exitOK, "Restored 1 key.")
	}, cluster.Configure(func(c *config.Config) { c.MaxRequestBytes = 4 << 20 }))
}
