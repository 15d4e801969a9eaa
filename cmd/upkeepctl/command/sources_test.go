package command

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// copiesMember copies the data directory of the member after a clean stop.
func (o operator) copiesMember(to string) {
	o.t.Helper()
	m := o.c.Member(0)
	m.Stop()
	if err := os.CopyFS(to, os.DirFS(m.DataDir())); err != nil {
		o.t.Fatal(err)
	}
	m.Restart()
}

// restoresOnline confirms the online restore of a source with its hash.
func (o operator) restoresOnline(name string) {
	o.t.Helper()
	_, _, asked := o.run("restore --online " + name)
	_, hash, _ := strings.Cut(asked, "add --confirm ")
	if hash == "" {
		_, status, _ := o.run("snapshot status " + name)
		hash, _, _ = strings.Cut(status, ",")
	}
	o.does("restore --online " + name + " --confirm " + hash)
}

func TestEachCommandAcceptsEachSource(t *testing.T) {
	backups := t.TempDir()
	asOperator(t, func(t *testing.T, o operator) {
		o.does("put a good", "backup run", "snapshot save s.db", "snapshot save --compress s.zst")
		o.copiesMember("directory")
		o.saves("keys.yaml", "a: good")
		o.saves("keys.json", `{"a": "good"}`)
		for i, name := range []string{"s.db", "s.zst", "directory", backups, "keys.yaml", "keys.json"} {
			o.does("put a bad", "undo --prefix a --overwrite --from "+name, "diff "+name, "del a", "import "+name,
				"diff "+name)
			o.sees("export "+name, exitOK, "\na: good\n")
			o.sees("inspect key a --data-dir "+name, exitOK, "good")
			o.sees("inspect key a --prefix --data-dir "+name, exitOK, "REVISION")
			o.does(fmt.Sprintf("restore --from %s --data-dir r%d", name, i), fmt.Sprint("diff r", i),
				fmt.Sprintf("snapshot restore %s --data-dir s%d", name, i), fmt.Sprint("diff s", i), "put b 1")
			o.restoresOnline(name)
			o.does("diff " + name)
		}
	}, cluster.Configure(func(c *config.Config) { c.Upkeep.BackupTo = backups }))
}

func TestDoubtfulSourcesStayOutOfTheCluster(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		o.does("put price 1000-euros", "snapshot save s.db")
		o.copiesMember("corrupt")
		database := datadir.Database("corrupt")
		o.saves(database, strings.ReplaceAll(o.reads(database), "1000-euros", "9000-euros"))
		whole := o.reads("s.db")
		o.saves("cut.db", whole[:len(whole)-32])
		o.does("del price")
		o.sees("import corrupt", exitError, "is corrupt")
		o.sees("export "+database, exitError, "is corrupt")
		o.sees("undo 3 --from cut.db", exitError, "does not end with a hash")
		o.sees("import cut.db", exitError, "does not end with a hash")
		o.sees("snapshot restore corrupt --data-dir new", exitError, "is corrupt")
		o.gets("diff 3", exitOK)

		o.sees("export cut.db", exitOK, "1000-euros")
		o.sees("inspect key price --data-dir corrupt", exitOK, "9000-euros")
		o.does("snapshot restore cut.db --skip-hash-check --data-dir salvaged", "import salvaged")
		o.c.Member(0).Kill()
		o.sees("restore --data-dir new --from "+o.c.Member(0).DataDir(), exitError, "the WAL may have writes")
	})
}

func TestExportAndImport(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		_, granted, _ := o.run("lease grant 600")
		o.does("put lock 1 --lease "+strings.Fields(granted)[1], "put a 007")
		o.c.Put("b", "\xff")
		o.gets("export", exitSkipped, "# Exported by upkeepctl", `a: "007"`, "b: !!binary /w==", "# End of the export.",
			`skipped "lock": it has a lease; --leases includes it`)
		o.gets("export 3 --leases -w json", exitOK, "{", `  "a": "007",`, `  "lock": "1"`, "}")
		o.sees("export -w json", exitError, "use YAML")
		o.sees("export -w table", exitBadFeature, "YAML")
		o.input = "a: 1\nc: 1\nd:"
		o.sees("import -", exitError, "standard input: line 3")
		o.input = "a: 1\nc: 1"
		o.gets("import -", exitSkipped, "skipped a: it differs from the file; --overwrite replaces it",
			"Imported 1 key and skipped 1 key. The import is revision 5.")
		o.gets("import - --overwrite --dry-run", exitOK, "would import a", "Would import 1 key. 1 key needs no change.")
		o.input = "{}"
		o.sees("import -", exitOK, "Nothing to import")
	})
}
