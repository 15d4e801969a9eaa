package local

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
)

func TestParseOptions(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"", ""},
		{"--members 5 --base-port=3000 -- --name x --members 9", ""},
		{"--help", "flag: help requested"},
		{"--member 5", "flag provided but not defined: --member; did you mean --members? (put flags for the members after --)"},
		{"--members x", `invalid value "x" for flag --members: parse error (put flags for the members after --)`},
		{"--members 0", "--members must be 1 to 9 (set to 0)"},
		{"--members 10", "--members must be 1 to 9 (set to 10)"},
		{"--base-port 65530 --members 1", ""},
		{"--console-port=-1", "--console-port must be 0 to 65535 (set to -1)"},
		{"--base-port -1", "--base-port must not be negative (set to -1)"},
		{"--base-port 0", "--base-port 0 selects free ports, which needs --json, exec or --explore; " +
			"a cluster that you use by hand has fixed ports, so name one, such as 23790"},
		{"--base-port 65530", "--base-port 65530 is too high for the ports of 3 members"},
		{"--virtual --json --instances 8 --clock 0 --strict-leases -- --quota-backend-bytes 1", ""},
		{"--clock 60", "--clock needs --virtual"},
		{"--virtual --clock=-1", "--clock must be 0 to 1000000 (set to -1)"},
		{"--virtual --clock NaN", "--clock must be 0 to 1000000 (set to NaN)"},
		{"--virtual --instances 2", "--instances needs --json"},
		{"--virtual --json --instances 65", "--instances must be 1 to 64 (set to 65)"},
		{"--json --data-dir x --fresh", ""},
		{"--virtual --data-dir x", "--data-dir cannot be combined with --virtual: the data is temporary"},
		{"--json --fresh", "--fresh is not needed: the data of this cluster is temporary"},
		{"start --virtual --data-dir x", ""},
		{"--data-dir x set-clock 1 -1h", ""},
		{"kill leader --data-dir x", ""},
		{"start 2 --tls", "--tls cannot be combined with start 2, which is for a running cluster; select it with --data-dir"},
		{"start --json", "start cannot be combined with --json or --explore"},
		{"exec ls -l", "put -- before the command, as in: upkeep local exec -- make test"},
		{"exec -- --quota-backend-bytes=1", "exec needs a command after --, such as: upkeep local exec -- make test"},
		{"logs leader", `logs takes the number of a member, not "leader"`},
		{"env --shell csh", `--shell "csh" must be sh, fish or powershell`},
		{"--host laptop", `--host "laptop" must be an IP address of this machine, or 0.0.0.0 for all of them`},
		{"--logs --virtual --explore -- true", "--logs cannot be combined with --explore"},
		{"--etcd m2=go --etcd 3=go", ""},
		{"--etcd go", `invalid value "go" for flag --etcd: write the number of a member and the path of its program, such as 2=/usr/bin/etcd (put flags for the members after --)`},
		{"--etcd 4=go", "--etcd names a member that does not exist: there are 3"},
		{"--etcd 1=go --virtual", "--etcd cannot be combined with --virtual: only Upkeep runs in virtual time"},
		{"--demo --clock 60 --members 1", ""},
		{"start --demo --data-dir x", ""},
		{"--demo --json", "--demo cannot be combined with exec, --json or --explore"},
		{"--demo --etcd 1=go", "--demo cannot be combined with --etcd or --data-dir: its members are virtual"},
		{"--color sometimes", `--color "sometimes" must be auto, always or never`},
		{"--quota-backend-bytes=1", "flag provided but not defined: --quota-backend-bytes (put flags for the members after --)"},
		{"three", `there is no command "three" (upkeep local --help and upkeep local commands list the commands)`},
	} {
		_, err := parseOptions(strings.Fields(c.args))
		got := ""
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.args, got, c.want)
		}
	}
}

func TestSpecs(t *testing.T) {
	o, err := parseOptions(strings.Fields("--data-dir d -- --pre-vote=false"))
	if err != nil {
		t.Fatal(err)
	}
	specs := o.Specs()
	want := "--name=m2 --data-dir=d/m2 --listen-client-urls=http://127.0.0.1:2389 --advertise-client-urls=http://127.0.0.1:2389 " +
		"--listen-peer-urls=http://127.0.0.1:2391 --initial-advertise-peer-urls=http://127.0.0.1:2390 " +
		"--log-format=json --log-outputs=stderr --join=127.0.0.1:2380,127.0.0.1:2390,127.0.0.1:2400 --pre-vote=false"
	if got := strings.Join(o.Arguments(2), " "); len(specs) != 3 || got != want {
		t.Errorf("second of %d members is started with\n%s, want\n%s", len(specs), got, want)
	}
}

func TestCheckExtra(t *testing.T) {
	for _, c := range []struct{ extra, environ, want string }{
		{"", "", ""},
		{"--quota-backend-bytes=1 --log-format=console --auto-compaction-retention=1", "ETCD_SNAPSHOT_COUNT=5", ""},
		{"--cert-file=x --key-file=y", "", "--cert-file cannot be used with upkeep local; use --tls, which creates certificates for all members"},
		{"--nosuch", "", "flag provided but not defined: --nosuch"},
		{"--name=x", "", "--name cannot be changed: upkeep local sets it for each member"},
		{"--data-dir=/", "", "--data-dir cannot be changed: upkeep local sets it for each member"},
		{"--listen-metrics-urls=http://127.0.0.1:1", "", "--listen-metrics-urls cannot be changed: upkeep local sets it for each member"},
		{"--config-file=/dev/null", "", "--config-file cannot be used with upkeep local: all members would read the same names and ports from it"},
		{"--version", "", "--help and --version cannot be passed to members; run upkeep --help instead"},
		{"", "ETCD_NAME=x", "conflicting environment variable ETCD_NAME is shadowed by corresponding command-line flag --name (either unset environment variable or disable flag)"},
		{"--heartbeat-interval=900", "", "--election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[900ms]"},
	} {
		o := localcluster.Plan{Members: 3, BasePort: 2379, Dir: "d", Flags: strings.Fields(c.extra)}
		got := ""
		if err := o.CheckFlags(strings.Fields(c.environ)); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s %s: %q, want %q", c.environ, c.extra, got, c.want)
		}
	}
	if got := memberEnv([]string{"A=1", "ETCD_CONFIG_FILE=x", "GOMAXPROCS=5", "AUTOMEMLIMIT=off"}, 3); !slices.Equal(got,
		[]string{"A=1", "GOMAXPROCS=5", "AUTOMEMLIMIT=off"}) {
		t.Errorf("members get %v", got)
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(7))
	for members, share := range map[int][]string{
		1: {"GOMAXPROCS=7", "AUTOMEMLIMIT=0.850"}, 3: {"GOMAXPROCS=2", "AUTOMEMLIMIT=0.283"}, 9: {"GOMAXPROCS=1", "AUTOMEMLIMIT=0.094"},
	} {
		if got := memberEnv(nil, members); !slices.Equal(got, share) {
			t.Errorf("each of %d members on 7 processors gets %v", members, got)
		}
	}
}

func TestCheckPortsNamesPortAndProcess(t *testing.T) {
	o := testOptions(t, 2)
	l, err := net.Listen("tcp", o.Specs()[1].PeerAddress())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	err = o.CheckPorts()
	if err == nil || !strings.Contains(err.Error(), "member m2: port "+strings.Split(l.Addr().String(), ":")[1]+" is in use by this process") {
		t.Errorf("got %v", err)
	}
}

// TestVirtualTempDir checks that TMPDIR determines where the data of a cluster in virtual time is.
func TestVirtualTempDir(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dir, remove, err := virtualTempDir()
	if err != nil {
		t.Fatal(err)
	}
	if filepath.Dir(dir) != os.Getenv("TMPDIR") {
		t.Errorf("the data is in %s, want a directory in %s", dir, os.Getenv("TMPDIR"))
	}
	if err := remove(); err != nil {
		t.Error(err)
	}
}

// TestTempDir checks that only abandoned directories are deleted.
func TestTempDir(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	used, remove, err := tempDir()
	if err != nil {
		t.Fatal(err)
	}
	abandoned, err := os.MkdirTemp("", tempPattern)
	if err != nil {
		t.Fatal(err)
	}
	// Another program may have created this directory just now, and may not have locked it yet.
	fresh, err := os.MkdirTemp("", tempPattern)
	if err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-time.Hour)
	for _, dir := range []string{abandoned, fresh} {
		if err := os.WriteFile(filepath.Join(dir, tempLock), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{abandoned, used} {
		if err := os.Chtimes(filepath.Join(dir, tempLock), old, old); err != nil {
			t.Fatal(err)
		}
	}
	removeAbandoned(os.TempDir())
	for dir, want := range map[string]bool{used: true, fresh: true, abandoned: false} {
		if _, err := os.Stat(dir); (err == nil) != want {
			t.Errorf("%s: %v", dir, err)
		}
	}
	if err := remove(); err != nil {
		t.Error(err)
	}
}

// Only members that run Upkeep get --like, and they do not form the cluster by themselves.
func TestLike(t *testing.T) {
	t.Setenv(likeVariable, "etcd")
	o, err := parseOptions(nil)
	if err != nil {
		t.Fatal(err)
	}
	if args := strings.Join(o.Arguments(1), " "); !strings.Contains(args, "--like=etcd") || strings.Contains(args, "--join") {
		t.Errorf("the flags of a member are %s", args)
	}
	if err := o.CheckFlags(memberEnv(os.Environ(), o.Members)); err != nil {
		t.Error(err)
	}
	o.Programs = map[int]string{1: "etcd"}
	if args := o.Arguments(1); slices.Contains(args, "--like=etcd") {
		t.Errorf("the flags of etcd are %s", args)
	}
	if o, err := parseOptions([]string{"--like="}); err != nil || o.Like != "" {
		t.Errorf("the flag does not override the variable: %q, %v", o.Like, err)
	}
	if _, err := parseOptions([]string{"--like", "consul"}); err == nil {
		t.Error("--like consul was accepted")
	}
}

// TestHelpFitsATerminal checks that no line is longer than 80 columns.
func TestHelpFitsATerminal(t *testing.T) {
	o := testOptions(t, 2)
	s := startSession(t, o)
	s.out.await(t, "\n  ETCDCTL_ENDPOINTS="+o.Spec(1).ClientAddress()+" upkeepctl snapshot save ", "Ctrl-C stops all")
	_, hints, _ := strings.Cut(s.out.String(), "/health\n")
	hints, _, _ = strings.Cut(hints, "stops all")
	_, usage := Flags()
	for line := range strings.Lines(usage + help(o.Supports) + hints) {
		if line = strings.TrimSuffix(line, "\n"); utf8.RuneCountInString(line) > 80 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
}

func TestDemoLeavesATakenPort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	for args, want := range map[string]int{"--demo": 0, "--demo --base-port 3379": port, "--virtual": port} {
		o, err := parseOptions(strings.Fields(args))
		check(t, err)
		o.BasePort = port
		check(t, o.withWorkspace(t.Context(), io.Discard, func(w *workspace) error {
			if w.config.BasePort != want {
				t.Errorf("with %s, the port is %d, want %d", args, w.config.BasePort, want)
			}
			return nil
		}))
	}
}
