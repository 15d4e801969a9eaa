package languages

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

const (
	page = "../../../../docs/testing-any-language.md"
	// patience is the timeout of each example.
	patience = 10 * time.Minute
)

// steady ends the command line of a cluster of processes.
var steady = " -- " + strings.Join(proc.Steady(), " ")

var rewrite = flag.Bool("rewrite", false, "update the methods of the packages, and the table of commands in "+page)

// TestMain puts the programs into PATH, where the examples look for them.
func TestMain(m *testing.M) {
	flag.Parse()
	for _, command := range []string{"upkeep", "upkeepctl"} {
		program, err := proc.Program(command)
		if err == nil {
			err = os.Setenv("PATH", filepath.Dir(program)+string(os.PathListSeparator)+os.Getenv("PATH"))
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

// TestExamples runs each example on a cluster in virtual time, and then on one with a process for each member.
func TestExamples(t *testing.T) {
	if testing.Short() {
		t.Skip("installs packages of npm")
	}
	t.Parallel()
	for _, example := range []struct {
		folder  string
		command []string
		needs   []string
	}{
		{"node", []string{"npm", "test"}, []string{"node"}},
		{"python", []string{"python3", "-B", "-m", "unittest"}, nil},
		{"shell", []string{"sh", "test.sh"}, []string{"curl"}},
		{"java", []string{"java", "PlainSchedulerTest.java"}, []string{"javac"}},
	} {
		t.Run(example.folder, func(t *testing.T) {
			t.Parallel()
			proc.Needs(t, append(example.needs, example.command[0])...)
			dir := example.folder
			if dir == "node" {
				dir = install(t)
			}
			for name, cluster := range map[string]string{"virtual": "upkeep local --virtual --json", "processes": "upkeep local --json" + steady} {
				t.Run(name, func(t *testing.T) { run(t, dir, cluster, example.command...) })
			}
		})
	}
}

// TestWithEtcd runs an example on a cluster in which one of three members runs etcd, and on one in which all of them do.
func TestWithEtcd(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	proc.Needs(t, "python3")
	etcd := proc.Peer(t, "etcd")
	for _, cluster := range []string{"--etcd 2=" + etcd, "--etcd 1=" + etcd + " --etcd 2=" + etcd + " --etcd 3=" + etcd} {
		run(t, "python", "upkeep local --json "+cluster+steady, "python3", "-B", "-m", "unittest")
	}
}

// run runs a program in a directory. The program starts its cluster with the command in the environment variable CLUSTER.
func run(t *testing.T, dir, cluster string, command ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CLUSTER="+cluster)
	// The cluster ends a moment after the program. Run waits for both, because they share their output.
	// WaitDelay limits this wait.
	cmd.WaitDelay = patience
	proc.Run(t, cmd)
}

var installing sync.Mutex

// install copies the example for Node into bin/languages, with the packages that its package-lock.json specifies, unless they are
// already there.
func install(t *testing.T) string {
	t.Helper()
	installing.Lock()
	defer installing.Unlock()
	dir := filepath.Join(proc.Root(t), "bin", "languages")
	check(t, os.MkdirAll(dir, 0o755))
	files, err := filepath.Glob("node/*.js*")
	check(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		check(t, err)
		to := filepath.Join(dir, filepath.Base(file))
		if have, err := os.ReadFile(to); err == nil && bytes.Equal(have, text) {
			continue
		}
		check(t, os.WriteFile(to, text, 0o644))
		if filepath.Base(file) == "package-lock.json" {
			check(t, os.RemoveAll(filepath.Join(dir, "node_modules")))
		}
	}
	// npm writes this file last, so the installation is complete if the file exists.
	if _, err := os.Stat(filepath.Join(dir, "node_modules", ".package-lock.json")); err != nil {
		run(t, dir, "", "npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts")
	}
	return dir
}

// TestShortExample runs the example in docs/testing-any-language.md that needs no package.
func TestShortExample(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "python3")
	_, code, _ := strings.Cut(readFile(t, page), "```python\n")
	code, _, found := strings.Cut(code, "```")
	if !found {
		t.Fatal("the page has no example in Python")
	}
	run(t, ".", "", "python3", "-c", code)
}

// TestPytestExampleIsTested checks that the page's example for pytest is among the tests that TestServices runs.
func TestPytestExampleIsTested(t *testing.T) {
	_, code, _ := strings.Cut(readFile(t, page), "```py\n")
	code, _, found := strings.Cut(code, "```")
	if !found || !strings.HasPrefix(readFile(t, "services/python/test_worker.py"), code) {
		t.Errorf("services/python/test_worker.py does not begin with the example:\n%s", code)
	}
}

// TestReadmeIsTested checks that the test in the README is among those that TestServices runs.
func TestReadmeIsTested(t *testing.T) {
	_, code, _ := strings.Cut(readFile(t, "../../../../README.md"), "```go\n")
	code, _, found := strings.Cut(code, "```")
	if !found || !strings.HasSuffix(readFile(t, "services/go/readme_test.go"), "README.\n\n"+code) {
		t.Errorf("the README differs from services/go/readme_test.go:\n%s", code)
	}
}

// TestCommands checks that docs/testing-any-language.md lists all commands. With -rewrite, it updates the list.
func TestCommands(t *testing.T) {
	const head, end = "| request | effect | without `--virtual` |\n|---|---|---|\n", "\n\n"
	text := readFile(t, page)
	before, after, found := strings.Cut(text, head)
	old, after, ended := strings.Cut(after, end)
	if !found || !ended {
		t.Fatalf("%s has no table of commands", page)
	}
	var rows []string
	for _, v := range verbs.Table {
		method, real := "POST", "yes"
		if v.Name == "status" {
			method = "GET"
		}
		if v.Virtual {
			real = ""
		}
		rows = append(rows, strings.TrimRight(fmt.Sprintf("| `%s %s` | %s | %s", method, strings.ReplaceAll(v.Path(), "|", `\|`), v.Help, real), " ")+" |")
	}
	table := strings.Join(rows, "\n")
	switch {
	case table == old:
	case *rewrite:
		check(t, os.WriteFile(page, []byte(before+head+table+end+after), 0o644))
	default:
		t.Errorf("the commands have changed; run `go test ./tests/e2e/interop/languages -run TestCommands -rewrite`")
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}
