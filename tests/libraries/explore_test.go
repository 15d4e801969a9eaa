// Package libraries measures --explore on published libraries. Run it with `make test-libraries`.
//
// TestSuites explores the libraries' own tests, and TestJobs scripts for maintenance. TestHolders compares locks in
// virtual time with locks on etcd.
//
// The directories go, node and python have ordinary tests, which cause no faults and stop at their first error. Each
// bug in the table was found by reading the library's source. A restore without a bump also leaves most of these
// watchers stale; the table does not count that, because the tests stop at the error of the undone write.
package libraries

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var repeats = flag.Int("repeats", 10, "how often each finding is repeated")

// The causes that the report must name.
const (
	correct       = ""
	endedWatcher  = "was not started again"
	lostLease     = "did not write the key again"
	writtenTwice  = "sent it again"
	replayedEvent = "from before its start"
	watchLoop     = "keeps asking for revision"
	// go-zero's Publisher has this further bug: if revoke fails, it only logs the error, and the server stays listed.
	swallowed = "and was not repeated"
)

var programs = []struct{ language, test, cause string }{
	{"go", "TestGoKitDiscovery", endedWatcher}, // WatchPrefix returns, and the Instancer does not notice
	{"go", "TestGoKitRegistration", lostLease}, // the goroutine of Register returns when the renewals end
	{"go", "TestResolver", endedWatcher},       // resolver.watch returns without calling ReportError
	{"go", "TestMutex", correct},
	{"node", "watcher", correct},
	{"node", "transaction", writtenTwice}, // the commit is sent again, conflicts with itself, and the STM starts over
	{"python", "test_etcd3", correct},
	{"python", "test_etcd3gw.Etcd3gw.test_watch", endedWatcher}, // _watch ends in a future that is never read
	{"python", "test_etcd3gw.Etcd3gw.test_lock", correct},

	// These libraries were chosen after the rules had been written.
	{"go", "TestGoZeroSubscriber", correct},
	{"go", "TestGoZeroPublisher", endedWatcher},        // keepAliveAsync then leaks its lease, which outlasts Stop
	{"go", "TestKoanf", endedWatcher},                  // Watch never passes an error to its callback
	{"python", "test_patroni", endedWatcher},           // KVCache ignores the response that cancels its watcher
	{"python", "test_tooz.Tooz.test_group", lostLease}, // heartbeat gets a new lease, but joins no group again
	{"python", "test_tooz.Tooz.test_lock", correct},
}

// The libraries for Python are those of Debian 12. go.mod and package-lock.json fix the other versions.
const (
	python         = "/usr/bin/python3"
	pythonVersions = `from importlib.metadata import version
for name, want in ("etcd3", "0.12.0"), ("etcd3gw", "2.0.0"), ("patroni", "3.0.2"), ("tooz", "3.1.0"):
    assert version(name) == want, f"{name} is {version(name)}, and not {want}"`
)

func run(t *testing.T, dir string, command ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func unwrapped(report string) string { return strings.Join(strings.Fields(report), " ") }

func needPython(t *testing.T) {
	if out, err := run(t, ".", python, "-c", pythonVersions); err != nil {
		t.Fatalf("%s\non Debian 12, install python3-etcd python3-etcd3 python3-etcd3gw python3-tooz patroni "+
			"python3-pytest python3-oslotest python3-hypothesis python3-mock", out)
	}
}

// install returns a copy of this directory with the packages of npm, in which it has run a command of go.
func install(t *testing.T, build []string) string {
	needPython(t)
	work := t.TempDir() // keeps the packages of npm out of the repository
	if err := os.CopyFS(work, os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	for _, command := range [][]string{
		build, {"npm", "--prefix=node", "ci", "--no-audit", "--no-fund", "--ignore-scripts"},
	} {
		if out, err := run(t, work, command...); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	return work
}

// prepare returns a copy of this directory, and the command for each language, which takes the name of a test.
func prepare(t *testing.T) (string, map[string][]string) {
	work := install(t, []string{"go", "test", "-c", "-o", "go.test", "./go"})
	compiled := filepath.Join(work, "go.test")
	return work, map[string][]string{
		"go":     {compiled, "-test.run"},
		"node":   {"sh", "-c", `exec node --test-force-exit --test-name-pattern="$0" etcd3.test.js`},
		"python": {python, "-B", "-m", "unittest"},
	}
}

var repetition = regexp.MustCompile(`To repeat it: (.*)`)

func TestLibraries(t *testing.T) {
	work, commands := prepare(t)
	for _, p := range programs {
		t.Run(p.test, func(t *testing.T) {
			t.Parallel()
			explore := append(strings.Fields("upkeep local --virtual --explore --base-port=0 --"), commands[p.language]...)
			dir := filepath.Join(work, p.language)
			report, err := run(t, dir, append(explore, p.test)...)
			t.Log(report)
			if (err == nil) != (p.cause == correct) || !strings.Contains(unwrapped(report), p.cause) {
				t.Fatalf("%v; want the cause %q", err, p.cause)
			}
			for _, found := range repetition.FindAllStringSubmatch(report, -1) {
				mustRepeat(t, dir, found[1])
			}
		})
	}
}

var cause = regexp.MustCompile(`the command fails with .*(` +
	strings.Join([]string{endedWatcher, lostLease, writtenTwice, swallowed}, "|") + `)`)

// mustRepeat checks that the command line of a finding always fails with the same cause, on etcd too.
func mustRepeat(t *testing.T, dir, line string) {
	first := ""
	for i := range *repeats + 1 {
		if i == *repeats {
			line = "UPKEEP_ETCD=etcd " + line
		}
		out, err := run(t, dir, "sh", "-c", line)
		if found := cause.FindStringSubmatch(out); found == nil || first != "" && found[1] != first {
			t.Errorf("repetition %d of %s: %v\n%s", i+1, line, err, out)
		} else {
			first = found[1]
		}
	}
}
