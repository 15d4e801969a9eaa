package local

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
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
		{"--base-port 65530", "--base-port 65530 is too high for the ports of 3 members"},
		{"--virtual --json --instances 8 --clock 0 --strict-leases -- --quota-backend-bytes 1", ""},
		{"--clock 60", "--clock needs --virtual"},
		{"--virtual --clock=-1", "--clock must be 0 to 1000000 (set to -1)"},
		{"--virtual --clock NaN", "--clock must be 0 to 1000000 (set to NaN)"},
		{"--virtual --instances 2", "--instances needs --json"},
		{"--virtual --json --instances 65", "--instances must be 1 to 64 (set to 65)"},
		{"--json --data-dir x", "--data-dir cannot be combined with --virtual or --json: the data is temporary"},
		{"--logs --virtual --explore -- true", "--logs cannot be combined with --explore"},
		{"--etcd m2=go --etcd 3=go", ""},
		{"--etcd go", `invalid value "go" for flag --etcd: write the number of a member and the path of its program, such as 2=/usr/bin/etcd (put flags for the members after --)`},
		{"--etcd 4=go", "--etcd names a member that does not exist: there are 3"},
		{"--etcd 1=go --virtual", "--etcd cannot be combined with --virtual: only Upkeep runs in virtual time"},
		{"--color sometimes", `--color "sometimes" must be auto, always or never`},
		{"--quota-backend-bytes=1", "flag provided but not defined: --quota-backend-bytes (put flags for the members after --)"},
		{"three", `"three" is not a flag of upkeep local; put flags for the members after --`},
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
	specs := o.specs()
	want := "--name=m2 --data-dir=d/m2 --listen-client-urls=http://127.0.0.1:2389 --advertise-client-urls=http://127.0.0.1:2389 " +
		"--listen-peer-urls=http://127.0.0.1:2391 --initial-advertise-peer-urls=http://127.0.0.1:2390 " +
		"--log-format=json --log-outputs=stderr --join=127.0.0.1:2380,127.0.0.1:2390,127.0.0.1:2400 --pre-vote=false"
	if got := strings.Join(specs[1].args, " "); len(specs) != 3 || got != want {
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
		o := &options{members: 3, basePort: 2379, dataDir: "d", extra: strings.Fields(c.extra)}
		got := ""
		if err := checkExtra(o.specs(), strings.Fields(c.environ)); err != nil {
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

func TestDataDir(t *testing.T) {
	dir := t.TempDir()
	open := func(o *options) (*os.File, error) {
		last, err := planDir(o)
		if err != nil {
			return nil, err
		}
		return prepareDir(o, last)
	}
	o := &options{members: 4, basePort: 3000, dataDir: filepath.Join(dir, "a", "b")}
	held, err := open(o)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := open(&options{dataDir: o.dataDir, fresh: true, members: 3}); err == nil || !strings.Contains(err.Error(), "in use by another upkeep local") {
		t.Errorf("second use at once: %v", err)
	}
	held.Close()
	for _, name := range []string{"m1/x", "m4/x", "kept/x"} {
		if err := os.MkdirAll(filepath.Join(o.dataDir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	again := &options{members: 3, basePort: 2379, dataDir: o.dataDir}
	if held, err = open(again); err != nil || again.members != 4 || again.basePort != 3000 {
		t.Fatalf("second run: %+v, %v", again, err)
	}
	held.Close()
	fresh := &options{members: 1, basePort: 2379, dataDir: o.dataDir, fresh: true}
	if held, err = open(fresh); err != nil {
		t.Fatal(err)
	}
	held.Close()
	for name, want := range map[string]bool{"m1": false, "m4": false, "kept": true} {
		if _, err := os.Stat(filepath.Join(o.dataDir, name)); (err == nil) != want {
			t.Errorf("%s after --fresh: %v", name, err)
		}
	}
	if last, err := readLayout(o.dataDir); err != nil || last.Members != 1 || last.BasePort != 2379 {
		t.Errorf("layout after --fresh: %+v, %v", last, err)
	}
	if _, err := planDir(&options{dataDir: dir, fresh: true}); err == nil || !strings.Contains(err.Error(), "was not created by upkeep local") {
		t.Errorf("a directory that upkeep local did not create: %v", err)
	}
}

func TestCheckPortsNamesPortAndProcess(t *testing.T) {
	o := testOptions(t, 2)
	l, err := net.Listen("tcp", o.specs()[1].peerAddress())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	err = checkPorts(o.specs())
	if err == nil || !strings.Contains(err.Error(), "member m2: port "+strings.Split(l.Addr().String(), ":")[1]+" is in use by this process") {
		t.Errorf("got %v", err)
	}
}

// TestStatusAndHelpFitATerminal checks that no line is longer than 80 columns. Most terminals break longer lines in the
// middle of a word.
func TestStatusAndHelpFitATerminal(t *testing.T) {
	o := testOptions(t, 3)
	var members []control.Member
	var status []verbs.MemberStatus
	for i, s := range o.specs() {
		s.clientPort, s.peerPort = 2379+10*i, 2380+10*i
		row := verbs.MemberStatus{Number: s.number, Name: s.name, State: "paused", ClientURL: s.clientURL(), PeerURL: s.peerURL()}
		if i < 2 {
			row.State, row.Role, row.Alarms = "serving", []string{"follower", "leader"}[i], []string{"NOSPACE"}
			row.Revision, row.DBSize, row.DBSizeInUse = 12345678, 123e6, 12e6
		}
		members, status = append(members, control.Member{Number: s.number, PID: 12345}), append(status, row)
	}
	table := statusTable(members, status)
	if !strings.Contains(table, "2389,2390  leader    12345678  123 MB   12 MB   NOSPACE\n") {
		t.Errorf("the leader's line is not in\n%s", table)
	}
	banner := bannerText(palette{}, o, o.specs(), "bin/upkeepctl", "http://127.0.0.1:5/#token=x")
	if want := "\n  ETCDCTL_ENDPOINTS=" + o.specs()[0].clientAddress() + " bin/upkeepctl snapshot save "; !strings.Contains(banner, want) {
		t.Errorf("no %q in\n%s", want, banner)
	}
	_, usage := Flags()
	for line := range strings.Lines(table + "\n" + usage + help(processes{}.Supports) + "\n" + banner[strings.Index(banner, "\nType "):]) {
		if line = strings.TrimSuffix(line, "\n"); utf8.RuneCountInString(line) > 80 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
}

func TestTabCompletes(t *testing.T) {
	for typed, want := range map[string]string{
		"st": "st", "sta": "sta", "stat": "status ", "sto": "stop ", "K": "kill ", "re": "re", "resta": "restart ", "resu": "resume ", "kil 2": "", "x": "", "": "",
	} {
		if got, at, _ := completer(words(processes{}.Supports))(typed, len(typed), '\t'); got != want || at != len(want) {
			t.Errorf("%q and Tab give %q at %d, want %q", typed, got, at, want)
		}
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
	if args := strings.Join(o.specs()[0].args, " "); !strings.Contains(args, "--like=etcd") || strings.Contains(args, "--join") {
		t.Errorf("the flags of a member are %s", args)
	}
	if err := checkExtra(o.specs(), memberEnv(os.Environ(), o.members)); err != nil {
		t.Error(err)
	}
	o.programs = map[int]string{1: "etcd"}
	if args := o.specs()[0].args; slices.Contains(args, "--like=etcd") {
		t.Errorf("the flags of etcd are %s", args)
	}
	if o, err := parseOptions([]string{"--like="}); err != nil || o.like != "" {
		t.Errorf("the flag does not override the variable: %q, %v", o.like, err)
	}
	if _, err := parseOptions([]string{"--like", "consul"}); err == nil {
		t.Error("--like consul was accepted")
	}
}
