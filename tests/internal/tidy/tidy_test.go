// Package tidy checks rules about the source code that no linter knows. The most important one is which packages may
// import which others.
package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

const (
	module = "github.com/upkeep-kv/upkeep/"
	root   = "../../.."
)

// mayImport lists, for each part of the code, the other parts that its packages may import. A part is a directory with
// its subdirectories, except for those that are listed as parts themselves. Every package must belong to a part.
var mayImport = map[string][]string{
	"proto": {"proto"},
	"internal/harness/engine": {
		"proto", "internal/harness/diagnosis", "internal/harness/faults", "internal/harness/history", "internal/harness/vclock",
		"internal/harness/machine", "internal/harness/recording", "internal/harness/statustable", "internal/virtualtime", "backend",
		"raftnode", "server", "snapshot", "cmd/upkeep/verbs",
		"internal/harness/fleet", "internal/harness/clientpath", "internal/harness/relay",
	},
	"internal/harness/fleet": {"proto", "internal/harness/machine", "internal/harness/recording", "raftnode", "server", "snapshot"},
	"internal/harness/clientpath": {
		"proto", "internal/harness/diagnosis", "internal/harness/faults", "internal/harness/history", "internal/harness/vclock",
		"internal/harness/machine", "internal/virtualtime", "raftnode", "server", "cmd/upkeep/verbs",
	},
	"internal/harness/relay": {"proto", "internal/harness/faults", "internal/harness/fleet", "server"},
	"internal/harness/faults": {
		"proto", "raftnode", "server/inspect", "cmd/upkeep/verbs", "internal/harness/vclock", "internal/harness/history",
		"internal/harness/diagnosis",
	},
	"internal/harness/vclock":  {"internal/virtualtime"},
	"internal/harness/history": {"proto", "raftnode", "server/inspect", "internal/harness/diagnosis", "cmd/upkeep/verbs"},
	"internal/harness/localcluster": {
		"proto", "server", "internal/harness/engine", "internal/harness/statustable", "internal/harness/subprocess",
		"cmd/upkeep/control", "cmd/upkeep/links", "cmd/upkeep/verbs", "internal/harness/fleet",
	},
	"internal/harness/diagnosis":   {"internal/virtualtime", "server/inspect"},
	"internal/harness/subprocess":  {"cmd/upkeep/child", "cmd/upkeep/timers"},
	"internal/harness/machine":     {"proto", "internal/simdisk", "backend", "raftnode/memnet", "raftnode/wal", "server"},
	"cmd/internal/shell":           {},
	"cmd/internal/labrun":          {"proto", "internal/harness/fleet", "cmd/internal/shell", "cmd/upkeep/control", "server/config", "internal/harness/localcluster", "internal/harness/statustable", "server/etcdmembers", "cmd/upkeep/learn/lab", "cmd/upkeep/verbs"},
	"cmd/internal/playground":      {"proto", "internal/harness/engine", "cmd/internal/shell", "cmd/internal/labrun", "internal/harness/localcluster", "server", "snapshot/backup", "cmd/internal/upstream", "cmd/upkeep", "cmd/upkeepctl/command"},
	"cmd/internal/upstream":        {},
	"internal/harness/statustable": {"cmd/upkeep/verbs"},
	"internal/virtualtime":         {},
	"internal/helptext":            {},
	"internal/hostnames":           {},
	"internal/keyrange":            {},
	"internal/printable":           {},
	"internal/harness/recording":   {"raftnode", "server/inspect"},
	"internal/routine":             {}, // every part may import it
	"internal/shape":               {},
	"internal/simdisk":             {},
	"internal/simlock":             {},
	"backend/vfs":                  {"internal/simdisk"},
	"backend/pace":                 {},
	"backend/schema":               {},
	"backend":                      {"internal/simdisk", "backend/vfs", "backend/pace", "backend/schema"},
	"mvcc/revision":                {"backend/schema"},
	"mvcc/index":                   {"mvcc/revision"},
	"mvcc":                         {"proto", "backend", "mvcc/index", "mvcc/revision"},
	"mvcc/watch":                   {"proto", "mvcc"},
	"mvcc/lease":                   {"proto", "mvcc", "backend"},
	"raftnode/identity":            {},
	"raftnode/wal":                 {"proto", "backend/vfs"},
	"raftnode/snapfile":            {"proto", "backend/vfs"},
	"raftnode/memnet":              {},
	"raftnode/etcdpeer":            {"proto", "raftnode"},
	"raftnode/transport":           {"proto", "backend/vfs", "raftnode"},
	"raftnode":                     {"proto", "internal/shape", "backend/vfs", "raftnode/wal", "raftnode/identity"},
	"quota":                        {"proto", "backend"},
	"quota/limits":                 {"proto", "internal/keyrange"},
	"snapshot":                     {"internal/hostnames", "proto", "internal/simdisk", "backend", "mvcc", "raftnode/wal", "raftnode/snapfile", "raftnode/identity"},
	"server/apply":                 {"proto", "backend", "mvcc", "quota", "raftnode", "server/auth", "server/budget", "server/member", "server/schedule"},
	"server/auth":                  {"proto", "backend"},
	"server/member":                {"proto", "backend", "raftnode/snapfile"},
	"server/config":                {"internal/hostnames", "proto/schedulepb", "internal/helptext", "raftnode/identity", "server/internal/textfile", "server/tlsconfig", "server/maintenance/policy", "server/logtext"},
	"server/logtext":               {"internal/printable"},
	"server/tlsconfig":             {},
	"server/metrics":               {},
	"server/maintenance":           {"proto", "backend/pace", "server/schedule", "server/internal/room"},
	"server/schedule":              {"proto", "backend", "quota/limits"},
	"server/integrity":             {"backend/pace"},
	"server/discovery":             {"internal/hostnames", "backend/pace"},
	"server/tracing":               {},
	"server/httpapi":               {"server/internal/grpcserver", "server/metrics", "server/tlsconfig"},
	"server/gateway":               {"proto", "internal/shape", "server/internal/intake"},
	"server/console":               {},
	"server/grpcconn":              {},
	"server/budget":                {},
	"server/rpc":                   {"proto", "internal/keyrange", "internal/shape", "backend", "mvcc", "quota", "raftnode", "server/apply", "server/auth", "server/budget", "server/internal/contract", "server/internal/grpcserver", "server/internal/requestlog", "server/member", "server/schedule"},
	"server/internal/grpcserver":   {"server/internal/intake"},
	"server/internal/intake":       {},
	"server/internal/founding":     {},
	"server/internal/joining":      {"proto", "backend/pace", "raftnode", "server/config", "server/internal/founding", "server/internal/lineage", "server/member"},
	"server/internal/like":         {"proto", "internal/keyrange", "backend/pace", "mvcc", "quota", "raftnode", "server/auth", "server/config", "server/httpapi", "server/maintenance", "server/member", "server/replica", "server/rpc"},
	"server/internal/usersfile":    {"proto", "internal/keyrange", "backend/pace", "backend/vfs", "server/auth", "server/internal/textfile"},
	"server/internal/textfile":     {},
	"server/peers":                 {"proto", "backend/vfs", "raftnode"},
	"server/boot":                  {"internal/hostnames", "proto", "internal/simdisk", "backend", "mvcc/revision", "raftnode", "snapshot", "server/config", "server/discovery", "server/integrity", "server/internal", "server/member", "server/peers"},
	"server/rebuild":               {"proto", "backend/pace", "quota", "raftnode", "server/boot", "server/integrity", "server/member", "server/peers"},
	"server/restore":               {"proto", "backend", "mvcc", "raftnode", "snapshot", "server/apply", "server/integrity", "server/maintenance", "server/member", "server/peers"},
	"server/inspect":               {"proto", "internal/keyrange", "backend", "mvcc", "quota/limits", "raftnode", "server/apply", "server/member"},
	"server/listen":                {"raftnode/identity", "server/config", "server/httpapi", "server/portuse", "server/tlsconfig"},
	"server/backups":               {"proto", "backend", "mvcc", "snapshot", "server/apply", "server/integrity", "server/maintenance", "server/schedule"},
	"server/upkeep":                {"proto", "backend/pace", "raftnode", "snapshot", "server/backups", "server/maintenance", "server/member", "server/restore"},
	"server/proposal":              {"proto", "server/internal/requestlog", "quota", "raftnode", "server/apply", "server/auth", "server/member", "server/metrics", "server/schedule"},
	"server/internal/requestlog":   {"proto"},
	"server/replica":               {"proto", "server/internal/requestlog", "backend", "mvcc", "quota", "server/apply", "server/auth", "server/member", "server/metrics", "server/schedule"},
	"server/membership":            {"proto", "backend/pace", "mvcc", "raftnode", "server/member", "server/metrics", "server/proposal", "server/internal/contract"},
	"server/selfcheck":             {"proto", "backend/pace", "raftnode", "server/boot", "server/config", "server/internal/joining", "server/internal/lineage", "server/member", "server/peers"},
	"server/maintainer":            {"proto", "backend", "mvcc", "quota", "raftnode", "server", "snapshot/backup"},
	"server":                       {"proto", "backend", "mvcc", "quota", "raftnode", "snapshot", "server"},
	"cmd/upkeep":                   {"proto", "cmd/internal", "internal/harness", "internal/helptext", "backend/vfs", "server", "snapshot/backup/s3", "cmd/upkeep"},
	"cmd/upkeepctl":                {"proto", "internal/printable", "snapshot", "backend", "quota/limits", "raftnode", "server", "cmd/upkeep/child", "cmd/upkeepctl"},
	"packaging":                    {"cmd", "server"},
	"tests":                        {""},
}

// partOf returns the part of the code that dir belongs to, or "" if there is none.
func partOf(dir string) string {
	for part := dir; part != "." && part != ""; part = filepath.Dir(part) {
		if _, ok := mayImport[part]; ok {
			return part
		}
	}
	return ""
}

func TestShape(t *testing.T) {
	files := 0
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		if d.IsDir() {
			// exercises contains the solutions of students.
			if name := d.Name(); rel != "." && (strings.HasPrefix(name, ".") || name == "bin" || name == "testdata" || rel == "exercises") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, ".pb.go") || strings.HasSuffix(path, ".pb.gw.go") {
			return nil
		}
		files++
		checkFile(t, path, rel)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if files < 50 {
		t.Fatalf("only %d files found: is %s the root of the module?", files, root)
	}
}

func checkFile(t *testing.T, path, rel string) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Error(err)
		return
	}
	test := strings.HasSuffix(rel, "_test.go") || strings.HasPrefix(rel, "tests/")
	if !test {
		checkImports(t, file, rel)
		checkProcessors(t, file, rel)
	}
	if dir := filepath.Dir(rel); dir != "tests/virtual" && dir != "internal/virtualtime" {
		checkBubbles(t, file, rel)
	}
	if !strings.HasPrefix(rel, "backend/schema/") {
		checkSchema(t, file, rel)
	}
}

// checkSchema reports string literals that equal a key of the database schema. Code must use the constants of
// backend/schema instead. Keys that are common words are not checked, because they also occur with other meanings.
func checkSchema(t *testing.T, file *ast.File, rel string) {
	keys := []string{
		schema.AuthEnabled, schema.AuthRevision, schema.ClusterVersion, schema.MetaConfState, schema.MetaConsistentIndex,
		schema.MetaFinishedCompaction, schema.MetaScheduledCompaction, schema.MetaStorageVersion,
		schema.UpkeepMaintenanceEvents, schema.UpkeepMaintenanceState, schema.UpkeepPlainLog, schema.UpkeepRestoreBarrier,
		schema.UpkeepTimeline,
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING && slices.Contains(keys, strings.Trim(literal.Value, `"`)) {
			t.Errorf("%s contains the key %s as a string; use the constant in backend/schema", rel, literal.Value)
		}
		return true
	})
}

// checkBubbles reports calls of synctest.Test, which can crash the race detector. Tests must use virtual.Test instead.
func checkBubbles(t *testing.T, file *ast.File, rel string) {
	ast.Inspect(file, func(n ast.Node) bool {
		if call, ok := n.(*ast.SelectorExpr); ok && call.Sel.Name == "Test" {
			if pkg, ok := call.X.(*ast.Ident); ok && pkg.Name == "synctest" {
				t.Errorf("%s: use virtual.Test instead of synctest.Test", rel)
			}
		}
		return true
	})
}

// checkProcessors ensures that code reads the number of processors only from runtime.GOMAXPROCS(0). Unlike
// runtime.NumCPU, this value respects the CPU limit of a container. Go updates the value when the limit changes, unless
// the program has set it. Therefore, code must not set it either. The only exceptions are two files, which restore the
// value afterwards.
func checkProcessors(t *testing.T, file *ast.File, rel string) {
	if rel == "backend/pace/processors.go" || rel == "internal/virtualtime/bubble.go" {
		return
	}
	ast.Inspect(file, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		function, ok := call.Fun.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if pkg, ok := function.X.(*ast.Ident); !ok || pkg.Name != "runtime" {
			return true
		}
		switch function.Sel.Name {
		case "NumCPU":
			t.Errorf("%s: use runtime.GOMAXPROCS(0) instead of runtime.NumCPU", rel)
		case "GOMAXPROCS":
			if of, ok := call.Args[0].(*ast.BasicLit); !ok || of.Value != "0" {
				t.Errorf("%s sets GOMAXPROCS; Go then no longer adapts it to the limit of a container", rel)
			}
		}
		return true
	})
}

func checkImports(t *testing.T, file *ast.File, rel string) {
	dir := filepath.Dir(rel)
	part := partOf(dir)
	if part == "" {
		t.Errorf("%s belongs to no part of the code; add %q and the parts that it may import to mayImport in "+
			"tests/internal/tidy/tidy_test.go", rel, dir)
		return
	}
	for _, spec := range file.Imports {
		imported, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
		if !ours || partOf(imported) == part || imported == "internal/routine" {
			continue
		}
		if !allowed(mayImport[part], imported) {
			t.Errorf("%s: packages in %s must not import %s; if this import is intended, add it to the entry of %[2]q "+
				"in mayImport, in tests/internal/tidy/tidy_test.go", rel, part, imported)
		}
	}
}

// allowed reports whether the imported directory is one of the given parts, or a subdirectory of one.
func allowed(parts []string, imported string) bool {
	for _, part := range parts {
		if imported == part || strings.HasPrefix(imported, part+"/") {
			return true
		}
	}
	return false
}

// TestArchitecture checks that all files mentioned in ARCHITECTURE.md exist. A name without a directory refers to the
// directory of the name before it.
func TestArchitecture(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile("`([a-z0-9_/]+\\.go)`").FindAllStringSubmatch(string(text), -1)
	if len(named) < 50 {
		t.Errorf("ARCHITECTURE.md mentions only %d files; does the pattern still match?", len(named))
	}
	dir := ""
	for _, n := range named {
		name := n[1]
		if name == "doc.go" {
			continue // means the doc.go of every package, not a certain file
		}
		if strings.Contains(name, "/") {
			dir = filepath.Dir(name)
		} else {
			name = filepath.Join(dir, name)
		}
		if _, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Errorf("ARCHITECTURE.md mentions %s, which does not exist", name)
		}
	}
}
