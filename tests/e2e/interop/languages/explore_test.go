package languages

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// counter adds an element to a list, and tries again after an error. If the answer to its write is lost, it adds the element twice. The
// placeholder stands for the commands that set ETCDCTL_ENDPOINTS.
const counter = `
PREPARE
call() { curl -sf "http://${ETCDCTL_ENDPOINTS%%,*}/v3/kv/$1" -d "$2"; }
until call put '{"key":"aw=="}'; do :; done
until found=$(call range '{"key":"aw=="}'); do :; done
case $found in *'"version":"1"'*) ;; *) echo "it's written twice"; exit 3;; esac
`

// ownCluster starts a cluster as a package for tests would.
const ownCluster = `mkfifo "$0/in" "$0/out"
upkeep local --virtual --json --members 1 --clock 0 <"$0/in" >"$0/out" &
exec 3>"$0/in"
ETCDCTL_ENDPOINTS=$(head -n 1 "$0/out" | cut -d '"' -f 4)
rm "$0/in" "$0/out"`

// exploring returns a command line that explores a single member. It leaves port 2379 to the user of this machine.
func exploring(t *testing.T, args ...string) *exec.Cmd {
	flags := []string{"local", "--virtual", "--explore", "--members=1", "--base-port=0"}
	return exec.CommandContext(t.Context(), "upkeep", append(flags, args...)...)
}

func TestExplore(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "sh", "curl")
	for name, prepare := range map[string]string{"offered cluster": "", "own cluster": ownCluster} {
		script := strings.Replace(counter, "PREPARE", prepare, 1)
		out, err := exploring(t, "--clock=0", "--faults=late,lost-answer,unavailable",
			"--", "sh", "-c", script, t.TempDir()).CombinedOutput()
		repeat := regexp.MustCompile(`(?s)it's written twice.*To repeat it:\s+` +
			`(UPKEEP_FAULTS=put:k:lost-answer upkeep .*?)\n\nupkeep local: `).FindSubmatch(out)
		if err == nil || repeat == nil || prepare == "" && !strings.Contains(string(out), "[fault: lost-answer; it was applied]") {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		out, err = exec.CommandContext(t.Context(), "sh", "-c", string(repeat[1])).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "it's written twice") {
			t.Errorf("%s: the repetition: %v\n%s", name, err, out)
		}
	}
}

func TestExploreWithoutFinding(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "sh", "curl")
	for want, args := range map[string][]string{
		"has passed under 2 schedules": {"--runs=2", "--", "sh", "-c", `until curl -s "http://$ETCDCTL_ENDPOINTS/v3/kv/put" -d '{"key":"aw=="}'; do :; done`},
		"fails without any fault":      {"--", "sh", "-c", "exit 1"},
		`"slow" is not one of`:         {"--faults=late,slow", "--", "true"},
		"without sending a request": {
			"--", "sh", "-c", `[ "$UPKEEP_FAULTS" ] || curl -s "http://$ETCDCTL_ENDPOINTS/v3/kv/put" -d '{"key":"aw=="}'`,
		},
		"does not start":       {"--", "./missing"},
		"needs a test command": nil,
	} {
		out, err := exploring(t, args...).CombinedOutput()
		if !strings.Contains(string(out), want) || (err == nil) != strings.Contains(want, "passed") {
			t.Errorf("%s: %v\n%s", args, err, out)
		}
	}
}

// TestExploreTakesSuitesAsTheyAre runs commands that know nothing of --explore, and stop at their first error.
func TestExploreTakesSuitesAsTheyAre(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "sh", "curl", "grep")
	const patient = "export ETCDCTL_COMMAND_TIMEOUT=5m ETCDCTL_DIAL_TIMEOUT=5m; "
	const put = `curl -sf "$URL/v3/kv/put" -d '{"key":"aw=="}'`
	const expiry = `curl -sf "$URL/v3/lease/grant" -d '{"ID":1,"TTL":2}' || exit
		until curl -s "$URL/v3/lease/timetolive" -d '{"ID":1}' | grep -q '"-1"'; do sleep 1; done`
	const job = `upkeepctl alarm list && upkeepctl defrag && upkeepctl alarm disarm`
	for name, c := range map[string]struct {
		flag, script, want string
		broken             bool
	}{
		"error":        {"--seed=1", put, "note           lost-answer 1/1: the test fails after", false},
		"chosen error": {"--faults=unavailable", put, "BROKEN         unavailable", true},
		"tls":          {"--tls", "upkeepctl put k v", "note           lost-answer", false},
		"expiry":       {"--seed=1", expiry, "has passed under", false},
		"job":          {"--faults=full", job, "reports success nevertheless", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report := t.TempDir() + "/report.xml"
			out, err := exploring(t, "--like=etcd", "--runs=1", "--env=URL=http://{host}:{port}", "--junit", report, c.flag,
				"--", "sh", "-c", patient+c.script).CombinedOutput()
			failed := strings.Contains(readFile(t, report), "<failure ")
			if !strings.Contains(string(out), c.want) || (err != nil) != c.broken || failed != c.broken {
				t.Errorf("%v\n%s\n%s", err, out, readFile(t, report))
			}
		})
	}
}
