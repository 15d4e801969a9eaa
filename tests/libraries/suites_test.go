package libraries

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	goTest = "go test -vet=off -tags=flaky_integration,etcd "
	pytest = python + " -B -m pytest -p no:cacheprovider "
	mocha  = "node_modules/.bin/_mocha --exit "
)

// suite describes published tests, which run unchanged.
type suite struct {
	name, flags, command string
	// install is a script that gets the tests. For a package of Go, it is empty.
	install string
	// The search must find the bugs, and may find the further ones.
	bugs, further []string
	// fatal lists the faults from which the library does not recover. None of them may be reported as survived.
	fatal []string
}

// Each bug and each fatal fault was confirmed in the library's source. These judgements are model-labelled.
var suites = []suite{{
	name: "go-kit", flags: "--env=ETCD_ADDR={host}:{port}", command: goTest + "github.com/go-kit/kit/sd/etcdv3",
	bugs: []string{endedWatcher}, further: []string{lostLease}, fatal: []string{"gap", "compacted", "expired"},
}, {
	// Put with KeepAlive only drains the channel of renewals. Watch names no revision, and etcd's client resumes such
	// a watcher one revision too early.
	name: "kvtools", flags: "--base-port=4001", command: goTest + "github.com/kvtools/etcdv3",
	bugs: []string{lostLease}, further: []string{replayedEvent}, fatal: []string{"gap", "compacted", "expired"},
}, {
	// KeySpace.Watch treats a compaction as a temporary error. The tests start etcd, on a Unix socket.
	// They hang after most errors, so a search with all faults reaches its limit before it has confirmed this bug.
	name: "gazette", flags: "--faults=gap,compacted --runs=2", command: goTest + "go.gazette.dev/core/keyspace",
	bugs: []string{watchLoop}, fatal: []string{"gap", "compacted"},
}, {
	// The client of npm's etcd3 repeats any write after a timeout, so a lock conflicts with itself. Mocha is not
	// explored test by test, and some tests fail without faults, so the command selects those of the core.
	name: "hkube", flags: "--base-port=4001", install: "npm ci --no-audit --no-fund --ignore-scripts",
	command: mocha + "--grep '^Tests (Locks|Lease|Watch|Get/Set)' node_modules/@hkube/etcd/tests/test.js",
	bugs:    []string{writtenTwice}, fatal: []string{"gap", "compacted"},
}, {
	name: "tooz", flags: "--env=TOOZ_TEST_URL=etcd3://{host}:{port}", install: "true",
	command: pytest + "--pyargs tooz.tests.test_coordination",
}, {
	// The remaining suites serve as a check: no rule was written or changed for them.
	name: "coredns", command: goTest + "github.com/coredns/coredns/plugin/etcd",
}, {
	// The tests start etcd, once with their own certificates.
	name: "vitess", command: goTest + "vitess.io/vitess/go/vt/topo/etcd2topo", fatal: []string{"gap", "compacted"},
}, {
	// The tests of Hypothesis send other requests in each run. Those with "serializable" stop processes by their names.
	// The others sleep so much that the usual limit would be too long.
	name: "python-etcd3", flags: "--clock=1 --runs=12", install: "sh debian-tests.sh python-etcd3=0.12.0-2",
	command: pytest + "-m 'not hypothesis' -k 'not serializable' tests",
	fatal:   []string{"gap", "compacted", "lost-leader"},
}}

var (
	finding  = regexp.MustCompile(`(?s)\n\d+\. With .*?To repeat it`)
	survived = regexp.MustCompile(`(?m)^survived.*(\n .*)*`)
	complete = regexp.MustCompile(`The command has passed under|the command fails with the faults`)
)

// TestSuites gives each suite a network of its own, because some have fixed ports.
func TestSuites(t *testing.T) {
	needPython(t)
	for _, s := range suites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			line := "ip link set lo up && exec upkeep local --virtual --explore " + s.flags + " -- " + s.command
			report, err := run(t, s.prepare(t), "unshare", "-rn", "sh", "-c", line)
			if t.Log(report); !complete.MatchString(report) {
				t.Fatalf("the report is incomplete: %v", err)
			}
			s.check(t, report)
		})
	}
}

// prepare installs the suite in a copy of the directory suites, which it returns.
func (s suite) prepare(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "suites")
	if err := os.CopyFS(dir, os.DirFS("suites")); err != nil {
		t.Fatal(err)
	}
	if s.install == "" {
		s.install = s.command + " -c -o " + os.DevNull
	}
	if out, err := run(t, dir, "sh", "-c", s.install); err != nil {
		t.Fatalf("%s: %v\n%s", s.install, err, out)
	}
	return dir
}

// check compares a report with what is known about the library.
func (s suite) check(t *testing.T, report string) {
	missing := slices.Clone(s.bugs)
	for _, text := range finding.FindAllString(report, -1) {
		names := func(cause string) bool { return strings.Contains(unwrapped(text), cause) }
		missing = slices.DeleteFunc(missing, names)
		if !slices.ContainsFunc(slices.Concat(s.bugs, s.further), names) {
			t.Errorf("check this finding against the library's source:%s", text)
		}
	}
	if len(missing) > 0 {
		t.Errorf("no finding says %q", missing)
	}
	for word := range strings.FieldsSeq(survived.FindString(report)) {
		if slices.Contains(s.fatal, word) {
			t.Errorf("the library does not survive %s", word)
		}
	}
}
