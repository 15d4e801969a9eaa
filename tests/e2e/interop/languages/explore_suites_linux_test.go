package languages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/runners"
)

// mustSay runs a command, and checks that its output has some phrases, however its lines are wrapped.
func mustSay(t *testing.T, cmd *exec.Cmd, phrases ...string) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	for _, phrase := range phrases {
		if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), phrase) {
			t.Fatalf("%s: %v; no %q in\n%s", cmd, err, phrase, out)
		}
	}
	return string(out)
}

// These suites have a test that always fails, one that ends the process, and one that runs the script counter.
const (
	goSuite = `package a
import ("os/exec"; "testing")
func TestAlways(t *testing.T) { t.Fatal("never works") }; func TestCrash(*testing.T) { panic(1) }
func TestCount(t *testing.T) {
	t.Log("counting")
	if exec.Command("sh", "count").Run() != nil { t.Fatal("wrong count") }
}`
	pythonSuite = `import os
def testAlways(monkeypatch): monkeypatch.delattr("io.open"); assert False, "never works"
def testCrash(): os._exit(0)
def testCount(): assert os.system("sh count") == 0, "wrong count"`
)

func TestExploreTestByTest(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	proc.Needs(t, "sh", "curl")
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module a", "a_test.go": goSuite, "test_a.py": pythonSuite,
		"count": strings.Replace(counter, "PREPARE", "", 1),
	} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for assertion, command := range map[string][]string{
		"| a_test.go:6: wrong count":                 {"go", "test", "-vet=off", "-failfast", "./..."},
		"| test_a.py:4: AssertionError: wrong count": {runners.Python(t, "pytest"), "-m", "pytest", "-x"},
	} {
		search := exploring(t, append([]string{"--runs=1", "--"}, command...)...)
		search.Dir = dir
		out := mustSay(t, search, "estAlways fails without faults", "estCrash fails without faults",
			"estCount, the put of k was applied", assertion)
		_, line, _ := strings.Cut(out, "To repeat it: ")
		again := exec.CommandContext(t.Context(), "sh", "-c", strings.Split(line, "\n")[0])
		if again.Dir = dir; strings.Contains(mustSay(t, again, "wrong count"), "never works") {
			t.Errorf("%s runs all tests", again)
		}
	}
}

func TestExploreWithOwnPythonPath(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	proc.Needs(t, "env", "upkeepctl")
	search := exploring(t, "--runs=1", "--", "env", "PYTHONPATH=src", runners.Python(t, "pytest"), "-m", "pytest")
	search.Dir = t.TempDir()
	suite := "import os\ndef test(): os.system('upkeepctl put k v')"
	check(t, os.WriteFile(filepath.Join(search.Dir, "test_a.py"), []byte(suite), 0o600))
	mustSay(t, search, "has repeated the whole command", "has passed under")
}

// TestExploreFindsTheSuite runs commands that ignore ETCDCTL_ENDPOINTS, each in a network of its own.
func TestExploreFindsTheSuite(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	proc.Needs(t, "sh", "curl", "unshare", "ip", "openssl")
	if err := exec.Command("unshare", "-rn", "true").Run(); err != nil {
		t.Skip("cannot create a network namespace:", err)
	}
	const (
		prepare = `ip link set lo up; export no_proxy=* CURL_CA_BUNDLE=cert
			openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -keyout key -out cert; `
		explore = "upkeep local --virtual --explore --members=1 --runs=1 -- "
		put     = `curl -fsS localhost:2379/v3/kv/put -d {\"key\":\"aw==\"}`
		ready   = "until grep -q ready.to.serve log; do kill -0 $! || exit; sleep 0.1; done; rm log; "
		files   = "--cert-file cert --key-file key "
		urls    = "--listen-client-urls localhost:2379 --advertise-client-urls localhost:2379"
		struck  = "lost-answer 1/1"
	)
	secure := strings.NewReplacer("localhost", "https://localhost").Replace
	suite := func(script string) string { return explore + "sh -c '" + script + "'" }
	for name, c := range map[string]struct{ script, want string }{
		"usual port":      {explore + put, struck},
		"taken port":      {"upkeep local exec --virtual --base-port 2379 -- " + explore + put, "will write to that server"},
		"own certificate": {explore + files + "-- " + secure(put), struck},
		"own etcd":        {suite("etcd 2>log & " + ready + put), struck},
		"own secure etcd": {suite(secure("etcd " + files + urls + " 2>log & " + ready + put)), struck},
		"restart":         {suite("etcd 2>log & " + ready + "kill $!; wait; etcd 2>/dev/null"), "a member that continues"},
		"several members": {suite("etcd --initial-cluster-state existing 2>/dev/null"), "several members"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "unshare", "-rn", "sh", "-c", prepare+c.script)
			cmd.Dir = t.TempDir()
			mustSay(t, cmd, c.want)
		})
	}
}
