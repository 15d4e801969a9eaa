package ctl

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// withData starts a new cluster, writes some keys, and waits until the cluster is stable.
func withData(t *testing.T, at addresses, start starter) (stop func()) {
	t.Helper()
	stop = start(t, at)
	for _, address := range at.client {
		waitStorageVersion(t, address)
	}
	s := newSession(t, upkeepctl)
	for _, key := range []string{"a", "b", "c"} {
		s.run(step{args: patient + `--endpoints=` + at.client[0] + ` put ` + key + ` value`})
	}
	for _, address := range at.client {
		s.run(step{args: patient + `--endpoints=` + address + ` get c`}) // waits until this member has applied the puts
	}
	return stop
}

// patient are the flags for a command whose endpoints all answer, however busy the machine is.
const patient = `--dial-timeout 1m --command-timeout 1m `

// refusing returns the address of a server that fails every call at once.
func refusing(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	go func() { _ = server.Serve(l) }() // returns after Stop
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

// bothTools returns sessions of both tools on a three-member etcd cluster with some data.
func bothTools(t *testing.T) (at addresses, theirs, ours *session, stop func()) {
	at = freeAddresses(t, 3)
	theirs, ours = newSession(t, proc.Peer(t, "etcdctl")), newSession(t, upkeepctl)
	return at, theirs, ours, withData(t, at, startEtcd)
}

func TestEndpoint(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	at, theirs, ours, stop := bothTools(t)
	all := patient + `--endpoints=` + at.endpoints()
	one := patient + `--endpoints=` + at.client[0]
	// No command has both an endpoint that must answer in time and one that must time out.
	partly, dead := one+`,`+refusing(t)+` `, `--endpoints=127.0.0.1:1 --command-timeout 300ms `
	var steps []step
	for _, command := range []string{`endpoint status`, `endpoint hashkv`} {
		steps = append(steps, formats(all+` `+command)...)
	}
	for _, command := range []string{`alarm list`, `member list`} { // the header contains the ID of the member that answered
		steps = append(steps, formats(one+` `+command)...)
	}
	steps = append(steps, formats(one+` endpoint health`)...)
	for _, command := range []string{`health`, `status`, `hashkv`} {
		for _, format := range []string{"simple", "json", "fields", "table"} {
			if command != `health` { // see TestEndpointHealthOfAll
				steps = append(steps, step{args: partly + `endpoint ` + command + ` -w ` + format})
			}
		}
		steps = append(steps, lines(dead+`endpoint `+command, dead+`endpoint `+command+` --cluster`)...)
	}
	steps = append(steps, lines(
		one+` endpoint status --cluster`, one+` endpoint hashkv --cluster`, one+` endpoint hashkv --rev 2`, one+` endpoint hashkv --rev 3000 -w json`,
		one+` endpoint hashkv --rev 3000 -w fields`, one+` endpoint hashkv --rev 3000 -w table`, one+` endpoint hashkv --rev 3000`,
		one+` alarm list foo`, one+` alarm disarm foo`, one+` version -w bogus`, all+` defrag`, one+` defrag --cluster`,
		partly+`defrag`, dead+`defrag`, one+` defrag -w bogus`)...)
	steps = append(steps, formats(one+` alarm disarm`)...)
	onTheirs := compareReads(t, theirs, ours, steps)
	stop()
	withData(t, at, startUpkeep)
	compared.note(onUpkeep, "etcdctl", steps)
	compareReadsOfServers(t, theirs, onTheirs, steps)
}

// etcdctl prints the health of endpoints in the order of their answers.
func TestEndpointHealthOfAll(t *testing.T) {
	t.Parallel()
	at, theirs, ours, stop := bothTools(t)
	sorted := func(s *session, args string) string {
		st := step{args: args}
		r := s.masked(st, s.run(st))
		out := strings.Split(strings.NewReplacer("{", "\n{", "}", "}\n").Replace(r.stdout), "\n") // JSON has all endpoints in one line
		slices.Sort(out)
		return fmt.Sprintf("%s\nstderr %q, exit %d", strings.Join(out, "\n"), r.stderr, r.code)
	}
	all := []string{patient + `--endpoints=` + at.endpoints() + ` endpoint health`, patient + `--endpoints=` + at.client[1] + ` endpoint health --cluster`}
	partly := patient + `--endpoints=` + at.client[0] + `,` + refusing(t)
	for _, format := range []string{"simple", "json", "fields", "table"} {
		all = append(all, partly+` endpoint health -w `+format)
	}
	want := map[string]string{}
	for _, args := range all {
		want[args] = sorted(theirs, args)
		if got := sorted(ours, args); got != want[args] {
			t.Errorf("%s:\n--- etcdctl:\n%s\n--- upkeepctl:\n%s", args, want[args], got)
		}
		compared.note(onEtcd, "etcdctl", lines(args))
		compared.note(onUpkeep, "etcdctl", lines(args))
	}
	stop()
	withData(t, at, startUpkeep)
	for _, args := range all {
		if got := sorted(theirs, args); got != want[args] {
			t.Errorf("%s:\n--- etcdctl on etcd:\n%s\n--- etcdctl on Upkeep:\n%s", args, want[args], got)
		}
	}
}

func TestGlobalOptions(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	at, theirs, ours, stop := bothTools(t)
	one := `--endpoints=` + at.client[0] + ` `
	endpoints := "ETCDCTL_ENDPOINTS=" + at.client[0]
	steps := lines(`--endpoints= get a`, one+`--cert= get a`, one+`--cert=x get a`, one+`--cert=x --key=y get a`, one+`--cacert= get a`,
		one+`--key= get a`, one+`--cacert=/nonexistent get a`, one+`--user= get a`, one+`--user=root:pw get a`, one+`--user=root --password=pw get a`,
		one+`--password=pw get a`, one+`--auth-jwt-token=abc get a`, one+`--keepalive-time=0 get a`,
		one+`--keepalive-time=1s --keepalive-timeout=1s --dial-timeout=10s get a`, one+`--keepalive-timeout=0 get a`, one+`--user=root: get a`,
		one+`--insecure-transport=false get a --command-timeout 300ms`, `--endpoints=127.0.0.1:1 --command-timeout 300ms get a`,
		`--endpoints=127.0.0.1:1 --command-timeout 300ms put a b`, `--endpoints=127.0.0.1:1 --command-timeout 300ms member list`,
		`--endpoints=127.0.0.1:1 --command-timeout 300ms alarm list`, `--endpoints=127.0.0.1:1 --command-timeout 300ms lease revoke 1`,
		`--endpoints=127.0.0.1:1 --command-timeout 300ms move-leader 1`, `--endpoints=a,,b --command-timeout 300ms get a`,
		`--endpoints=http:// --command-timeout 300ms get a`, `--endpoints=127.0.0.1:1,`+at.client[0]+` get a`)
	for _, env := range []string{
		"ETCDCTL_WRITE_OUT=json", "ETCDCTL_FOO=x", "ETCDCTL_API=3", "ETCDCTL_HEX=maybe", "ETCDCTL_HEX=true", "ETCDCTL_PREFIX=true",
		"ETCDCTL_COMMAND_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=nonsense", "ETCDCTL_WRITE_OUT=bogus", "ETCDCTL_CERT=x",
	} {
		steps = append(steps, step{args: `get a`, env: []string{endpoints, env}})
	}
	steps = append(steps, step{args: one + `get a`, env: []string{endpoints}, asEtcdctl: true},
		step{args: `get a -w json`, env: []string{endpoints, "ETCDCTL_WRITE_OUT=json"}, asEtcdctl: true})
	onTheirs := compareReads(t, theirs, ours, steps)

	// The comparison above ignores log lines, so check separately that upkeepctl logs its warnings.
	r := ours.run(step{args: `get a`, env: []string{endpoints, "ETCDCTL_FOO=x"}})
	if !strings.Contains(r.stderr, `"unrecognized environment variable","environment-variable":"ETCDCTL_FOO"`) {
		t.Errorf("there is no warning about an unknown variable: %s", r)
	}
	r = ours.run(step{args: one + `get a`, env: []string{endpoints}, asEtcdctl: true})
	if !strings.Contains(r.stderr, "conflicting environment variable") || r.code != 1 {
		t.Errorf("a flag together with its variable: %s", r)
	}
	r = ours.run(step{args: `get a`, env: []string{endpoints, "UPKEEPCTL_WRITE_OUT=fields", "ETCDCTL_WRITE_OUT=json"}})
	if !strings.HasPrefix(r.stdout, `"ClusterID"`) {
		t.Errorf("Upkeep's own variable should take precedence: %s", r)
	}
	r = ours.run(step{args: `--debug get a`, env: []string{endpoints}})
	for _, want := range []string{"ETCDCTL_ENDPOINTS=[" + at.client[0] + "]\n", "ETCDCTL_WRITE_OUT=simple\n", "ETCDCTL_DIAL_TIMEOUT=2s\n"} {
		if !strings.Contains(r.stderr, want) {
			t.Errorf("--debug does not show %q", want)
		}
	}
	debug := step{args: one + `--debug get a`} // settings selects the lines to compare, because gRPC's log differs
	compared.note(onEtcd, "etcdctl", []step{debug})
	if a, b := settings(theirs.run(debug)), settings(ours.run(debug)); a != b || !strings.Contains(a, "ETCDCTL_HEX=false\n") {
		t.Errorf("--debug\n--- etcdctl:\n%s\n--- upkeepctl:\n%s", a, b)
	}

	stop()
	withData(t, at, startUpkeep)
	compared.note(onUpkeep, "etcdctl", append(steps, debug))
	compareReadsOfServers(t, theirs, onTheirs, steps)
}

// settings returns the lines in which --debug prints the values of the flags.
func settings(r result) string {
	var b strings.Builder
	for line := range strings.Lines(r.stderr) {
		if strings.HasPrefix(line, "ETCDCTL_") {
			b.WriteString(line)
		}
	}
	return b.String()
}

func TestCommandNames(t *testing.T) {
	t.Parallel()
	theirs, ours := newSession(t, proc.Peer(t, "etcdctl")), newSession(t, upkeepctl)
	steps := lines(`completion`, `completion foo`, `completion bash zsh`, `foo`, `ge --foo`, `--foo`, `lease --foo`, `alarm list --foo`)
	for i := range steps {
		steps[i].usage = true
	}
	compareReads(t, theirs, ours, steps)
	for _, args := range []string{``, `help`, `help get`, `--help`, `lease`, `auth`, `user`, `downgrade`, `snapshot`, `options`,
		`completion bash`, `completion zsh`, `completion fish`, `completion powershell`, `version`} {
		compared.note(onEtcd, "etcdctl", lines(args))
		a, b := theirs.run(step{args: args}), ours.run(step{args: args})
		if a.code != b.code || b.stdout == "" || a.stderr != b.stderr {
			t.Errorf("%s\n--- etcdctl: exit %d, stderr %q\n--- upkeepctl: %s", args, a.code, a.stderr, b)
		}
	}
}

func TestVersionLines(t *testing.T) {
	t.Parallel()
	r := newSession(t, upkeepctl).run(step{args: `version`})
	if !regexp.MustCompile(`^upkeepctl version: \S+\nAPI version: 3\.7\nUpkeep version: \S+\n$`).MatchString(r.stdout) {
		t.Errorf("version: %s", r)
	}
}
