package languages

import (
	"bytes"
	"context"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/runners"
)

var (
	repeat  = flag.Int("repeat", 1, "how often TestServices runs each suite")
	workers = flag.Int("workers", 1, "how many runs of a suite TestServices starts at a time")
)

// suite is a command that runs tests, with additional environment variables.
type suite struct {
	dir              string
	command, environ []string
}

func (s suite) cmd(t *testing.T) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, s.command[0], s.command[1:]...)
	cmd.Dir, cmd.WaitDelay = s.dir, patience
	cmd.Env = append(cmd.Environ(), s.environ...)
	return cmd
}

func (s suite) pass(t *testing.T) {
	t.Helper()
	proc.Run(t, s.cmd(t))
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	check(t, err)
	return path
}

// suites return the command that runs the tests in a directory, with the package from this source tree.
var suites = map[string]func(t *testing.T, dir string) suite{
	"python": func(t *testing.T, dir string) suite {
		return suite{
			dir, []string{runners.Python(t, "pytest"), "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "upkeep_testing.plugin"},
			[]string{"PYTHONPATH=" + absolute(t, packages+"python"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1"},
		}
	},
	"node": func(t *testing.T, dir string) suite {
		proc.Needs(t, "node", "npm")
		modules := t.TempDir()
		check(t, os.CopyFS(filepath.Join(modules, "@upkeep-kv", "testing"), os.DirFS(packages+"node")))
		path := modules + string(os.PathListSeparator) + filepath.Join(install(t), "node_modules")
		return suite{dir, []string{"node", "--test", "--test-force-exit", "--test-reporter=tap"}, []string{"NODE_PATH=" + path}}
	},
	"go": func(t *testing.T, dir string) suite {
		program := filepath.Join(t.TempDir(), "suite.exe")
		build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", program)
		build.Dir = dir
		proc.Run(t, build)
		return suite{dir, []string{program, "-test.v"}, nil}
	},
	"java": func(t *testing.T, dir string) suite {
		classes := t.TempDir()
		path := runners.JUnit(t) + string(os.PathListSeparator) + classes
		sources, err := filepath.Glob(absolute(t, packages+javaSource) + "/*.java")
		check(t, err)
		compile := []string{"javac", "-J-XX:TieredStopAtLevel=1", "-encoding", "UTF-8", "-Xlint:all,-path", "-Werror", "-d", classes, "-cp", path}
		suite{dir: dir, command: slices.Concat(compile, sources, []string{"PackageTest.java"})}.pass(t)
		return suite{dir, runners.RunJUnit(path, "PackageTest"), nil}
	},
}

// TestPackages checks the methods of each package, and its report of a failed test. It then runs the same tests on etcd, where
// those that need virtual time must be skipped.
func TestPackages(t *testing.T) {
	if testing.Short() {
		t.Skip("starts four test runners")
	}
	t.Parallel()
	for language, summary := range map[string]string{
		"python": `2 failed, 2 passed`,
		"node":   `# pass 2\n# fail 2`,
		"go":     `(?s)slow-disk: there is no member 7.*FAIL: TestFailsByExpectation.*PASS: TestPasses .*PASS: TestPassesWithDeferredRevoke.*PASS: TestPassesWithFlags`,
		"java":   `2 tests successful.*\n.* 2 tests failed`,
	} {
		t.Run(language, func(t *testing.T) {
			s := suites[language](t, "testdata/"+language)
			runners.CheckFailures(t, s.cmd(t), summary)
			t.Run("etcd", func(t *testing.T) {
				if language != "go" {
					longrun.Only(t)
				}
				s.environ = append(s.environ, "UPKEEP_ETCD="+proc.Peer(t, "etcd"), "ETCD_ELECTION_TIMEOUT=5000",
					"ETCD_UNSAFE_NO_FSYNC=true", "NO_COLOR=1", "PYTEST_ADDOPTS=-rs")
				out, _ := s.cmd(t).CombinedOutput() // some tests fail on purpose
				for _, pattern := range []string{
					onEtcd[language], `advance 2m0s would sleep for more than 1m0s`, `Timeline of the cluster, in real time`,
					`>>> +the test expects a&b=1 to stay, but a has changed it to 2`,
				} {
					if !regexp.MustCompile(pattern).Match(out) {
						t.Fatalf("nothing matches %s in\n%s", pattern, out)
					}
				}
			})
		})
	}
}

// onEtcd are the summaries of the runners in TestPackages, on etcd.
var onEtcd = map[string]string{
	"python": `2 failed, 1 passed, 1 skipped`,
	"node":   `# pass 1\n# fail 2\n# cancelled 0\n# skipped 1`,
	"go":     `(?s)SKIP: TestFailsOnItsOwn.*FAIL: TestFailsByExpectation.*SKIP: TestPasses .*PASS: TestPassesWithDeferredRevoke.*PASS: TestPassesWithFlags`,
	"java":   `1 tests aborted.*\n.* 1 tests successful.*\n.* 2 tests failed`,
}

// TestGoSubtestsShareACluster checks which test a refused command ends, with and without the method For.
func TestGoSubtestsShareACluster(t *testing.T) {
	t.Parallel()
	out, _ := suites["go"](t, "testdata/subtests/go").cmd(t).CombinedOutput() // some tests fail on purpose
	for _, want := range []string{
		"PASS: TestShared ", "SKIP: TestShared/skips", "PASS: TestShared/passes", "FAIL: TestRefused/fails",
		"FAIL: TestForgotten ", "must call For(t)", "PASS: TestUnrelated",
	} {
		if !bytes.Contains(out, []byte(want)) {
			t.Fatalf("the output lacks %q:\n%s", want, out)
		}
	}
}

// TestServices runs the suites of the example services. With -repeat and -workers, it looks for failures that depend on timing.
func TestServices(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	for _, language := range []string{"python", "node", "go"} {
		t.Run(language, func(t *testing.T) {
			s, begin := suites[language](t, "services/"+language), time.Now()
			var started atomic.Int64
			var running sync.WaitGroup
			for range *workers {
				running.Go(func() {
					for run := started.Add(1); run <= int64(*repeat); run = started.Add(1) {
						if out, err := s.cmd(t).CombinedOutput(); err != nil {
							t.Errorf("run %d: %v\n%s", run, err, out)
						}
					}
				})
			}
			running.Wait()
			t.Logf("%d runs, %d at a time, in %v", *repeat, *workers, time.Since(begin).Round(time.Second))
		})
	}
}

var compare = flag.Bool("compare", false, "run TestComparison, which takes half a minute")

// TestComparison runs the same tests in virtual time and against etcd, and logs how long they take.
func TestComparison(t *testing.T) {
	if !*compare {
		longrun.Only(t)
	}
	for _, variable := range []string{"UPKEEP_ETCD=", "UPKEEP_ETCD=" + proc.Peer(t, "etcd")} {
		s := suites["python"](t, "services/python")
		s.command, s.environ = append(s.command, "-k", "crash or failover"), append(s.environ, variable)
		out, err := s.cmd(t).CombinedOutput()
		if err != nil || !bytes.Contains(out, []byte("3 passed")) {
			t.Fatalf("%v\n%s", err, out)
		}
		t.Logf("%s:\n%s", variable, out)
	}
}

// TestRecordingPlays opens the recording of a test in a browser.
func TestRecordingPlays(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a browser")
	}
	dir := t.TempDir()
	t.Setenv("UPKEEP_RECORD", dir)
	c := startVirtual(t)
	for _, command := range []string{"/lead/1", "/advance?by=1s", "/kill/1", "/advance?by=100ms", "/timeline?name=failover"} {
		c.post(t, command)
	}
	files := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer files.Close()
	page := browser.Start(t, files.URL)
	page.Open("/failover.html")
	page.See("failover")
	page.Focus(`input[type=range]`)
	page.Press("End")
	page.See("m1 ended")
}

// TestGoExample runs the example of the package for Go, which is a module of its own.
func TestGoExample(t *testing.T) {
	t.Parallel()
	example := suites["go"](t, packages+"go/upkeeptest")
	example.environ = append(example.environ, "UPKEEP="+proc.Build(t, "upkeep"))
	inputs := filepath.Join(t.TempDir(), "inputs")
	example.command = append(example.command, "-test.testlogfile="+inputs)
	example.pass(t)
	if read, err := os.ReadFile(inputs); !bytes.Contains(read, []byte("getenv UPKEEP_ETCD\n")) {
		t.Errorf("with UPKEEP_ETCD, go test would answer from its cache: %v\n%s", err, read)
	}
}
