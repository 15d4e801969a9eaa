package ctl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

func TestMakeMirrorArguments(t *testing.T) {
	t.Parallel()
	compareHistories(t, lines(`make-mirror`, `make-mirror a b`, `make-mirror 127.0.0.1:1 --prefix a --dest-prefix b --no-dest-prefix`,
		`make-mirror a -w bogus`, `make-mirror 127.0.0.1:1 --dest-cert=x`))
}

// mirrorLines returns the arguments of `make-mirror` for each comparison. $HERE is a destination without TLS. $SECURE
// is one that requires a certificate and a user.
func mirrorLines() []string {
	var all []string
	// --prefix with --rev but without --dest-prefix is not compared, because etcdctl is inconsistent: it removes the
	// prefix from the copied keys with --rev, and keeps it without --rev.
	for _, flags := range []string{``, `--prefix a/`, `--prefix a/ --dest-prefix d/`, `--prefix a/ --no-dest-prefix`, `--rev 4`,
		`--prefix a/ --dest-prefix d/ --rev 2 --max-txn-ops 1`, `--rev 1`, `--dest-prefix q/`, `--no-dest-prefix`} {
		all = append(all, flags+` $HERE`)
	}
	tls := `--dest-insecure-transport=false --dest-cacert $CA --dest-cert $CERT --dest-key $KEY `
	return append(all, tls+`--dest-user root:pw --prefix a/ --dest-prefix d/ $SECURE`, tls+`--dest-user root --dest-password pw $SECURE`)
}

// TestMakeMirror checks that etcdctl and upkeepctl create the same mirror of the same source for all flags, and that
// etcdctl creates the same mirror between Upkeep clusters.
func TestMakeMirror(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	all := mirrorLines()
	var steps []step
	for _, line := range all {
		steps = append(steps, step{args: `make-mirror ` + line})
	}
	compared.note(onEtcd, "etcdctl", steps)
	compared.note(onUpkeep, "etcdctl", steps)
	want := mirrors(t, proc.Peer(t, "etcd"), []string{proc.Peer(t, "etcdctl"), upkeepctl}, all)
	onUpkeep := mirrors(t, proc.Build(t, "upkeep"), []string{proc.Peer(t, "etcdctl")}, all)
	for i, line := range all {
		if want[0][i] == "" || want[0][i] != want[1][i] || want[0][i] != onUpkeep[0][i] {
			t.Errorf("make-mirror %s\n--- etcdctl:           %q\n--- upkeepctl:         %q\n--- etcdctl on Upkeep: %q",
				line, want[0][i], want[1][i], onUpkeep[0][i])
		}
	}
}

// mirrors runs `make-mirror` with every program and every line of arguments. For each program, it returns the keys at
// the destination after each line.
func mirrors(t *testing.T, server string, programs, all []string) (made [][]string) {
	t.Helper()
	from, here := freeAddresses(t, 1), freeAddresses(t, 1)
	defer startServers(t, server, from)()
	defer startServers(t, server, here)()
	source := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+from.endpoints())
	source.each(`put a/1 x`, `put a/2 y`, `put b/1 z`, `del a/2`, `put a/3 'b  c'`)
	source.run(step{args: `txn`, stdin: "\nput a/t1 1\nput a/t2 2\ndel a/1\n\n\n"})
	plain := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+here.endpoints())
	secure, stop := startSecure(t, server)
	defer stop()
	source.captured["HERE"] = here.client[0]
	for name, value := range secure.captured {
		source.captured[name] = value
	}
	for _, program := range programs {
		var results []string
		for _, line := range all {
			dest := plain
			if strings.Contains(line, "$SECURE") {
				dest = secure
			}
			results = append(results, mirrored(t, source, dest, program, line))
		}
		made = append(made, results)
	}
	return made
}

// mirrored runs a mirror until the last change of the source has arrived at dest, and returns the resulting keys.
func mirrored(t *testing.T, source, dest *session, program, line string) string {
	t.Helper()
	mirror, printed := source.spawn(program, `make-mirror `+line)
	mark := ""
	// Write two final changes, and wait for each, to be sure that all earlier changes have arrived. The first one may
	// arrive with the initial copy, which is not in the order of the changes. The second one is written after the copy
	// was read, so it arrives last.
	for _, name := range []string{"begun ", "end "} {
		mark = name + time.Now().Format(time.RFC3339Nano)
		wait.ForSuccess(t, program+" make-mirror "+line, func() error {
			// Repeat the change until it arrives. The mirror misses changes between the end of its initial copy and the
			// start of its watch.
			source.run(step{args: `put a/last '` + mark + `'`})
			if !strings.Contains(dest.run(step{args: `get '' --prefix --print-value-only`}).stdout, mark) {
				return fmt.Errorf("the last change did not arrive: %s", printed)
			}
			return nil
		})
	}
	mirror.Kill()
	made := dest.run(step{args: `get '' --prefix`}).stdout
	dest.run(step{args: `del '' --prefix`})
	return strings.ReplaceAll(made, mark, "<mark>")
}

// startSecure starts a server that requires a certificate and a user, and returns a session of the user root. Command
// lines can refer to the URL of the server as $SECURE, and to the certificate files as $CA, $CERT and $KEY.
func startSecure(t *testing.T, server string) (root *session, stop func()) {
	t.Helper()
	ca := certs.NewAuthority(t, "ca")
	pair := ca.Issue(t, certs.Spec{CommonName: "all", IPs: []string{"127.0.0.1"}})
	url := "https://" + ports.Address(t)
	c := proc.PrepareCluster(t, server, proc.PeerURLs(t, "http", 1), "--log-level", "error", "--unsafe-no-fsync", "--bcrypt-cost", "4",
		"--cert-file", pair.CertFile, "--key-file", pair.KeyFile, "--trusted-ca-file", ca.CertFile, "--client-cert-auth")
	// The second URL, without TLS, is only used to wait for the start.
	c.Members[0].Append("--listen-client-urls", url+","+c.Members[0].ClientURL, "--advertise-client-urls", url)
	c.Restart()
	root = newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+url, "ETCDCTL_CACERT="+ca.CertFile, "ETCDCTL_CERT="+pair.CertFile, "ETCDCTL_KEY="+pair.KeyFile)
	root.captured = map[string]string{"SECURE": url, "CA": ca.CertFile, "CERT": pair.CertFile, "KEY": pair.KeyFile}
	root.each(`user add root:pw`, `auth enable`)
	root.env = append(root.env, "ETCDCTL_USER=root:pw")
	return root, c.Kill
}
