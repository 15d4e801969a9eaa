package command

import (
	"bytes"
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestBadInput checks that each error names the cause and a remedy in a few lines.
func TestBadInput(t *testing.T) {
	t.Setenv("ETCDCTL_ENDPOINTS", startLonely(t))
	dir := t.TempDir()
	damaged := filepath.Join(dir, "damaged.db")
	if err := os.WriteFile(damaged, bytes.Repeat([]byte("x"), 100_000), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args  string
		stdin string
		code  int
		want  string
	}{
		{args: "maintenance stop", code: exitError, want: "Error: unknown command \"stop\" for \"upkeepctl maintenance\"\n\nDid you mean this?\n\tpause\n\n" +
			"Run 'upkeepctl maintenance --help' for usage.\n"},
		{args: "--hex backup lst", code: exitError, want: "Error: unknown command \"lst\" for \"upkeepctl backup\"\n\nDid you mean this?\n\tlist\n\n" +
			"Run 'upkeepctl backup --help' for usage.\n"},
		{args: "maintenance policy show", code: exitError, want: "Error: unknown command \"show\" for \"upkeepctl maintenance policy\"\n" +
			"Run 'upkeepctl maintenance policy --help' for usage.\n"},
		{args: "nosuch", code: exitError, want: "Error: unknown command \"nosuch\" for \"upkeepctl\"\nRun 'upkeepctl --help' for usage.\n"},
		{args: "get --prefx a", code: exitError, want: "Error: unknown flag: --prefx\nDid you mean --prefix?\nRun 'upkeepctl get --help' for usage.\n"},
		{args: "get -prefix a", code: exitError, want: "Error: unknown shorthand flag: 'p' in -prefix\nDid you mean --prefix?\nRun 'upkeepctl get --help' for usage.\n"},
		{args: "hashkv", code: exitError, want: "Error: accepts 1 arg(s), received 0\nRun 'upkeepctl hashkv --help' for usage.\n"},
		{args: "maintenance run defrg --cluster", code: exitBadArgs, want: "Error: \"defrg\" is not a kind of maintenance; choose one of defrag, recover, backup, check\n"},
		{args: "get a --command-timeout 5", code: exitError, want: "Error: invalid argument \"5\" for \"--command-timeout\" flag: 5 has no unit; use 5s for seconds\n" +
			"Run 'upkeepctl get --help' for usage.\n"},
		{args: "put", code: exitBadArgs, want: "Error: put command needs 1 argument and input from stdin or 2 arguments\n"},
		{args: "txn", stdin: "mod(\"k\") > \"0\"\n\nput k a\n\nput k b\n", code: exitBadInput, want: "Error: EOF: the input ends before the failure requests are complete; " +
			"put an empty line after each of the three parts, conditions, success requests and failure requests\n"},
		{args: "txn", stdin: "\nget k --foo\n\n\n", code: exitBadInput, want: "Error: invalid txn request: get k --foo: unknown flag: --foo\n"},
		{args: "txn", stdin: "\nput k \"first\nsecond\"\n\n\n", code: exitBadInput, want: "Error: the quote is not closed in the line put k \"first; " +
			"write a value with several lines in double quotes, with \\n for each line break: \"first\\nsecond\"\n"},
		{args: "txn", stdin: "\nput k \"\nfirst\n\"\n\n\n", code: exitBadArgs, want: "Error: the quote is not closed in the line put k \"; " +
			"write a value with several lines in double quotes, with \\n for each line break: \"first\\nsecond\"\n"},
		{args: "txn", stdin: "val(\"k\") = \"first\nsecond\"\n\n\n\n", code: exitBadInput, want: "Error: the quote is not closed in the line val(\"k\") = \"first; " +
			"write a value with several lines in double quotes, with \\n for each line break: \"first\\nsecond\"\n"},
		{args: "defrag --data-dir=", code: exitBadArgs, want: "Error: --data-dir is empty; name a data directory, or omit the flag for running members\n"},
		{args: "inspect file --data-dir=", code: exitBadArgs, want: "Error: --data-dir is empty; name a data directory, or omit the flag for running members\n"},
		{args: "snapshot save \"\"", code: exitBadArgs, want: "Error: the name of the snapshot file is empty\n"},
		{args: "snapshot status " + damaged, code: exitError, want: "Error: snapshot file integrity check failed. 1 errors found.\nneither meta page is valid\n" +
			damaged + " is corrupt or is not a snapshot; copy it again, or use another one\n"},
		{args: "restore --online --to-revision 4711 --dry-run", code: exitBadArgs, want: "Error: --dry-run cannot be used with --online\n"},
		{args: "backup prune --cluster-id= --keep-count 3 --repository " + dir, code: exitBadArgs, want: "Error: --cluster-id \"\" is not the ID of a cluster; " +
			"without this flag, the backups of all clusters are pruned\n"},
		{args: "backup prune --dry-run --keep-age 30d --keep-bytes 1.5GiB --repository " + dir, code: exitOK},
		{args: "limit set a --bytes 1,5GiB", code: exitBadArgs, want: `Error: --bytes "1,5GiB" is not a valid limit: ` +
			"a comma may be a decimal point or group digits: write it like 1.5GiB or 1500GiB\n"},
		{args: "limit set a --bytes -1", code: exitBadArgs, want: `Error: --bytes "-1" is not a valid limit: ` +
			"it must not be negative; 0 removes it\n"},
		{args: "backup prune --dry-run --keep-bytes 100 --repository " + dir, code: exitError,
			want: `Error: invalid argument "100" for "--keep-bytes" flag: this means only 100 bytes: add a ` +
				"unit, such as MiB or GiB\nRun 'upkeepctl backup prune --help' for usage.\n"},
		{args: "backup prune --dry-run --keep-bytes 1,5GiB --repository " + dir, code: exitError, want: "Error: invalid argument \"1,5GiB\" for \"--keep-bytes\" flag: " +
			"a comma may be a decimal point or group digits: write it like 1.5GiB or 1500GiB\n" +
			"Run 'upkeepctl backup prune --help' for usage.\n"},
	} {
		t.Run(c.args, func(t *testing.T) {
			var out, errOut bytes.Buffer
			code := Run(splitWords(c.args), strings.NewReader(c.stdin), &out, &errOut)
			if code != c.code || errOut.String() != c.want || out.Len() > 0 {
				t.Errorf("exit %d, want %d; output %q; stderr\n%swant\n%s", code, c.code, &out, &errOut, c.want)
			}
		})
	}
}

// TestGroupHelp checks that a command group without a command prints its help, as in etcdctl.
func TestGroupHelp(t *testing.T) {
	for args, want := range map[string]string{
		"maintenance": "Shows and controls", "maintenance --help": "Shows and controls", "maintenance stop --help": "Shows and controls",
		"help maintenance": "Shows and controls", "member": "Membership related",
	} {
		var out, errOut bytes.Buffer
		code := Run(strings.Fields(args), strings.NewReader(""), &out, &errOut)
		if code != exitOK || !strings.HasPrefix(out.String(), want) || !strings.Contains(out.String(), "Available Commands") || errOut.Len() > 0 {
			t.Errorf("%s: exit %d, output %q, stderr %q", args, code, &out, &errOut)
		}
	}
}

// TestClientCertificateIsMissing checks that the error says so if the server requires a client certificate. The server
// may close the connection without naming this cause.
func TestClientCertificateIsMissing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		server := &httptest.Server{Listener: n.listen(), Config: &http.Server{}}
		server.EnableHTTP2 = true
		server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		defer server.Close()
		for args, want := range map[string]string{
			"get k":              "Error: context deadline exceeded: " + wantsCertificate + "\n",
			"maintenance status": "Error: no connection: " + wantsCertificate + "\n",
		} {
			code, _, errOut := n.run(args, "--insecure-skip-tls-verify", "--endpoints="+server.URL)
			if code != exitError || errOut != want {
				t.Errorf("%s: exit %d, stderr %q, want %q", args, code, errOut, want)
			}
		}
	})
}

func TestReasonOfConnectionError(t *testing.T) {
	for text, want := range map[string]string{
		`connection error: desc = "transport: Error while dialing: dial tcp [::1]:1: connect: connection refused"`: `dial tcp [::1]:1: connect: connection refused`,
		`latest balancer error: write tcp 127.0.0.1:2->127.0.0.1:1: write: broken pipe`: `write tcp 127.0.0.1:2->127.0.0.1:1: write: broken pipe; ` +
			`the server may not accept the certificate in --cert`,
		`latest balancer error: connection error: desc = "error reading server preface: EOF"`: `error reading server preface: EOF; ` +
			`if the server uses TLS, put https:// before its address`,
		`context deadline exceeded while waiting for connections to become ready`: noAnswer,
		`etcdserver: permission denied`:                                           ``,
	} {
		if got := noConnection(text); got != want {
			t.Errorf("%s\n%q, want %q", text, got, want)
		}
	}
}

func TestTransactionWithByteOrderMark(t *testing.T) {
	a := &app{connector: connector{streams: streams{in: strings.NewReader("\ufeffmod(\"k\") > \"0\"\r\n\r\nput k a\r\n\r\n\r\n")}}}
	r, err := readTxn(t.Context(), a, io.Discard)
	if err != nil || len(r.compares) != 1 || string(r.compares[0].KeyBytes()) != "k" || len(r.success) != 1 || len(r.failure) != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestPlainWords(t *testing.T) {
	for message, want := range map[string]string{
		"rpc error: code = Unknown desc = etcdserver: request timed out, leader transfer took too long": "etcdserver: request timed out, leader transfer took too long",
		`strconv.ParseInt: parsing "x": invalid syntax`:                                                 `"x" is not a number`,
	} {
		if got := inPlainWords(message); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestNewNames(t *testing.T) {
	for name, good := range map[string]bool{
		"reader": true, "team a": true, "Zürich": true, "": true, "reader\r": false, "\ufeffreader": false, "reader ": false, "\x00": false,
	} {
		if err := checkNewName("role", name); (err == nil) != good {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// TestEndpointsFromFile checks a list of endpoints with spaces after the commas, and a line end of Windows.
func TestEndpointsFromFile(t *testing.T) {
	t.Setenv("ETCDCTL_ENDPOINTS", "127.0.0.1:1, 127.0.0.1:2\r")
	a := &app{connector: connector{streams: streams{out: io.Discard, err: io.Discard}, reasons: &unreachable{}}}
	root := newRoot(a)
	if _, err := a.settings(root); err != nil {
		t.Fatal(err)
	}
	if got, err := a.endpoints(root); err != nil || !slices.Equal(got, []string{"127.0.0.1:1", "127.0.0.1:2"}) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestParseMoment(t *testing.T) {
	berlin := time.FixedZone("CET", 3600)
	for _, c := range []struct {
		text  string
		local *time.Location
		want  string // the time in UTC, or a part of the error
	}{
		{"2026-12-22T01:40:25Z", berlin, "2026-12-22T01:40:25Z"},
		{"2026-12-22T01:40:25.5+01:00", berlin, "2026-12-22T00:40:25Z"},
		{"2026-12-22 01:40:25Z", berlin, "2026-12-22T01:40:25Z"},
		{"2026-12-22 01:40:25 UTC", berlin, "2026-12-22T01:40:25Z"},
		{"2026-12-22 01:40 +0100", berlin, "2026-12-22T00:40:00Z"},
		{"2026-12-22 01:40:25", time.UTC, "2026-12-22T01:40:25Z"},
		{"2026-12-22 01:40:25", berlin, "has no time zone; use 2026-12-22T01:40:25Z for UTC, or 2026-12-22T01:40:25+01:00 for the local time of this machine"},
		{"22.12.2026 01:40", time.UTC, "is not a time with a time zone"},
		{"2026-12-22 01:40:25 CET", berlin, "is not a time with a time zone"},
	} {
		got, err := parseMoment(c.text, c.local)
		if err != nil && !strings.Contains(err.Error(), c.want) || err == nil && got.UTC().Format(time.RFC3339) != c.want {
			t.Errorf("%q in %s: %v, %v, want %s", c.text, c.local, got, err, c.want)
		}
	}
}

func TestUnreadableVariable(t *testing.T) {
	t.Setenv("ETCDCTL_COMMAND_TIMEOUT", "30")
	var errOut bytes.Buffer
	Run([]string{"snapshot", "status", "/no/such/file"}, strings.NewReader(""), io.Discard, &errOut)
	if !strings.Contains(errOut.String(), `"environment-variable":"ETCDCTL_COMMAND_TIMEOUT","error":"invalid argument`) {
		t.Errorf("no warning: %s", &errOut)
	}
}
