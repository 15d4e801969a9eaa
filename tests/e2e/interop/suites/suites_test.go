//go:build suites

package suites

import (
	"cmp"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var server = flag.String("server", "../../../../bin/upkeep", "the program under test; ../../../../bin/peer/etcd shows whether a test also fails with etcd")

// suite is a package with tests. make has compiled it to bin/suites/NAME.test, where NAME is the last element of its path.
type suite struct {
	module string // the folder with the go.mod that requires the package
	path   string
	only   string // a regular expression for the names of the tests to run
}

const maintenanceAndRecovery = "Compact|Corrupt|Defrag|Maintenance|Snap|Restore|Recover|ForceNewCluster|" +
	"MemberReplace|RuntimeReconfig|MoveLeader|GracefulShutdown|TestIssue|TestReproduce"

var suites = []suite{
	{"etcd", "go.etcd.io/etcd/tests/v3/common", ""},
	{"etcd", "go.etcd.io/etcd/tests/v3/e2e", maintenanceAndRecovery},
	{"kubernetes", "k8s.io/apiserver/pkg/storage/etcd3", ""},
	{"kubernetes", "k8s.io/apiserver/pkg/storage/cacher", ""},
	{"kubernetes", "k8s.io/apiserver/pkg/storage/storagebackend/factory", ""},
}

// isolation is the start of a command line that runs a program with its own network and processes. Tests with fixed ports can then run at the
// same time, and no server outlives its test.
func isolation() []string {
	line := []string{"unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Getuid() != 0 {
		line = append(line, "--map-root-user")
	}
	return append(line, "sh", "-c", `ip link set lo up && exec "$@"`, "sh")
}

// starterScript starts the server for the tests of Kubernetes, and records this in a file. Many of these tests use a mock instead of a server,
// and some of those fail on a busy machine, which says nothing about Upkeep.
const starterScript = `#!/bin/sh
echo >"$UPKEEP_SUITE_STARTED" && exec "$(dirname "$0")/etcd" "$@"
`

// TestSuites runs each test of each suite in a process of its own.
func TestSuites(t *testing.T) {
	probe := append(isolation(), "true")
	if out, err := exec.Command(probe[0], probe[1:]...).CombinedOutput(); err != nil {
		t.Skipf("the suites need Linux, unshare, ip and the permission to create namespaces: %v: %s", err, out)
	}
	programs := t.TempDir()
	for name, file := range map[string]string{"etcd": *server, "etcdctl": "../../../../bin/peer/etcdctl", "etcdutl": "../../../../bin/peer/etcdutl"} {
		if err := os.Symlink(built(t, file), filepath.Join(programs, name)); err != nil {
			t.Fatal(err)
		}
	}
	starter := filepath.Join(programs, "starter")
	if err := os.WriteFile(starter, []byte(starterScript), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("UPKEEP_SUITE_SERVER", starter)
	t.Setenv("UPKEEP_SUITE_STARTED", os.DevNull)
	output(t, programs, starter, "--version")
	for _, s := range suites {
		t.Run(path.Base(s.path), func(t *testing.T) { s.run(t, programs) })
	}
}

func (s suite) run(t *testing.T, programs string) {
	name := path.Base(s.path)
	line := []string{built(t, "../../../../bin/suites/"+name+".test")}
	if s.module == "etcd" {
		line = append(line, "-bin-dir="+programs)
	}
	source := strings.TrimSpace(output(t, s.module, "go", "list", "-find", "-f", "{{.Dir}}", s.path)) // the tests read files next to their code
	tests := regexp.MustCompile(`(?m)^Test\w*$`).FindAllString(output(t, source, append(line, "-test.list="+cmp.Or(s.only, "^Test"))...), -1)
	if len(tests) == 0 {
		t.Fatalf("%s has no tests", line[0])
	}
	for listed := range differences {
		if test, ok := strings.CutPrefix(listed, name+"/"); ok && !slices.Contains(tests, test) {
			t.Errorf("%s does not exist; remove it from differences_test.go", listed)
		}
	}
	for _, test := range tests {
		t.Run(test, func(t *testing.T) {
			t.Parallel()
			line := slices.Concat(isolation(), line, []string{"-test.v", "-test.timeout=15m", "-test.run=^" + test + "$"})
			if _, differs := differences[name+"/"+test]; differs {
				line = append(line, "-test.failfast") // otherwise each of its subtests may wait for a timeout
			}
			cmd := exec.Command(line[0], line[1:]...)
			started := filepath.Join(t.TempDir(), "started")
			cmd.Dir, cmd.Env = s.workDir(t, source), append(os.Environ(), "UPKEEP_SUITE_STARTED="+started)
			out, err := cmd.CombinedOutput()
			if _, unused := os.Stat(started); err != nil && unused != nil && s.module == "kubernetes" {
				t.Skipf("the test has failed without starting a server: %v", err)
			}
			judge(t, name+"/"+test, string(out), err)
		})
	}
}

// workDir returns the working directory for one test. Some tests of etcd start a server without --data-dir, so each
// gets an empty directory, beside the certificates that it reads from ../fixtures. The source is in the module cache,
// where nothing may be written.
func (s suite) workDir(t *testing.T, source string) string {
	if s.module != "etcd" {
		return source
	}
	parent := t.TempDir()
	dir := filepath.Join(parent, filepath.Base(source))
	fixtures := filepath.Join(source, "..", "fixtures")
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Symlink(fixtures, filepath.Join(parent, "fixtures"))); err != nil {
		t.Fatal(err)
	}
	return dir
}

// judge compares the result of a test with the list of differences. The output can have megabytes, so it goes to a file.
func judge(t *testing.T, name, out string, failure error) {
	reason, differs := differences[name]
	switch {
	case failure == nil && strings.Contains(out, "\n--- SKIP: "):
		t.Skip("the suite has skipped this test")
	case failure == nil && differs:
		t.Error("the test passes; remove it from differences_test.go")
	case failure != nil && differs:
		t.Log("fails as expected:", reason)
	case failure != nil && timed[name] != "":
		t.Skip("the test has failed, but depends on timing:", timed[name])
	case failure != nil:
		log := filepath.Join(built(t, "../../../../bin/suites"), strings.ReplaceAll(name, "/", "-")+".log")
		failure = errors.Join(failure, os.WriteFile(log, []byte(out), 0o644))
		failed := regexp.MustCompile(`(?m)^( *--- FAIL: |panic: ).*\n`).FindAllString(out, 20)
		t.Errorf("%v; the output is in %s\n%s", failure, log, strings.Join(failed, ""))
	}
}

// built returns the absolute path of a file that make builds.
func built(t *testing.T, file string) string {
	t.Helper()
	absolute, err := filepath.Abs(file)
	if err == nil {
		_, err = os.Stat(absolute)
	}
	if err != nil {
		t.Fatalf("%v; run the suites with `make test-suites`", err)
	}
	return absolute
}

// output runs a command line in dir, and returns its output.
func output(t *testing.T, dir string, line ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(line, " "), err, &stderr)
	}
	return string(out)
}
