package command

import (
	"bytes"
	"cmp"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestEnvironmentTwice checks that a command can read its settings twice. The flags that it has set from the
// environment must not be reported as a conflict.
func TestEnvironmentTwice(t *testing.T) {
	t.Setenv("ETCDCTL_ENDPOINTS", "127.0.0.1:1")
	t.Setenv("ETCDCTL_COMMAND_TIMEOUT", "300ms")
	for _, args := range []string{"backup list", "backup list -w table", "endpoint status", "defrag", "maintenance status"} {
		var out, errOut bytes.Buffer
		code := Run(strings.Fields(args), strings.NewReader(""), &out, &errOut)
		if code != exitError || strings.Contains(errOut.String(), "conflicting environment variable") {
			t.Errorf("%s: exit %d, %s", args, code, errOut.String())
		}
	}
}

// TestNameOfTheProgram checks what differs if the program is installed under the name of one of etcd's tools.
func TestNameOfTheProgram(t *testing.T) {
	t.Setenv("ETCDCTL_ENDPOINTS", "127.0.0.1:1,127.0.0.1:3")
	t.Setenv("ETCDCTL_COMMAND_TIMEOUT", "300ms")
	for _, test := range []struct{ path, line, want string }{
		{"bin/upkeepctl", "endpoint health --endpoints=127.0.0.1:2", "127.0.0.1:2 is unhealthy"},
		{"bin/etcdctl", "endpoint health --endpoints=127.0.0.1:2", "conflicting environment variable"},
		{"bin/upkeepctl", "snapshot save -", "deadline exceeded"},
		{"bin/etcdctl", "snapshot save -", "one selected node"},
		{"etcdctl/upkeepctl", "version", "upkeepctl version: 3."},
		{"etcdctl.exe", "version", "etcdctl version: 3."},
		{"bin/etcdutl", "version", "etcdutl version: 3."},
	} {
		var out proc.Buffer
		RunAs(test.path, strings.Fields(test.line), strings.NewReader(""), &out, &out)
		if !strings.Contains(out.String(), test.want) {
			t.Errorf("%s %s: %q, want %q", test.path, test.line, out.String(), test.want)
		}
	}
}

// TestEnvironmentPrecedence checks that a variable of Upkeep replaces the one of etcdctl, instead of adding
// endpoints to it.
func TestEnvironmentPrecedence(t *testing.T) {
	t.Setenv("ETCDCTL_ENDPOINTS", "127.0.0.1:1")
	t.Setenv("UPKEEPCTL_ENDPOINTS", "127.0.0.1:2")
	t.Setenv("ETCDCTL_COMMAND_TIMEOUT", "300ms")
	var out, errOut bytes.Buffer
	Run([]string{"endpoint", "health"}, strings.NewReader(""), &out, &errOut)
	if printed := out.String() + errOut.String(); !strings.Contains(printed, "127.0.0.1:2") || strings.Contains(printed, "127.0.0.1:1") {
		t.Errorf("want only the endpoint of UPKEEPCTL_ENDPOINTS: %s", printed)
	}
}

// TestOutputFormatFromEnvironment checks that commands choose the output format only after they have read the
// environment. It names a format that the first two commands refuse and that the third one requires.
func TestOutputFormatFromEnvironment(t *testing.T) {
	address := startLonely(t)
	t.Setenv("ETCDCTL_WRITE_OUT", "fields")
	for args, want := range map[string]string{
		"inspect raft": "fields not supported", "limit": "fields not supported", "get a --count-only": "deadline exceeded",
	} {
		var out, errOut bytes.Buffer
		Run(append(strings.Fields(args), "--endpoints="+address, "--command-timeout=300ms"), strings.NewReader(""), &out, &errOut)
		if !strings.Contains(errOut.String(), want) {
			t.Errorf("%s: %q, want %q", args, &errOut, want)
		}
	}
}

// TestSecretsAreNotPrinted checks warnings, errors and the output of --debug. They often end up in the logs of scripts.
func TestSecretsAreNotPrinted(t *testing.T) {
	const secret = "swordfish"
	t.Setenv("ETCDCTL_PASS", secret)
	var out bytes.Buffer
	Run([]string{"get", "a", "--endpoints=http://root:" + secret + "@127.0.0.1:1,127.0.0.1:2"}, strings.NewReader(""), &out, &out)
	for _, want := range []string{`"environment-variable":"ETCDCTL_PASS"`, `"***@127.0.0.1:1" is not an endpoint`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s does not contain %s", &out, want)
		}
	}
	flags := Root().PersistentFlags()
	for name, want := range map[string]string{
		"password": "***", "auth-jwt-token": "***", "user": "root:***", "endpoints": "[***@127.0.0.1:1,127.0.0.1:2]",
	} {
		value := map[string]string{"user": "root:" + secret, "endpoints": "http://root:" + secret + "@127.0.0.1:1,127.0.0.1:2"}[name]
		if err := flags.Set(name, cmp.Or(value, secret)); err != nil {
			t.Fatal(err)
		}
		shown := shownValue(flags.Lookup(name))
		out.WriteString(shown)
		if shown != want {
			t.Errorf("--debug prints %q for --%s, want %q", shown, name, want)
		}
	}
	if strings.Contains(out.String(), secret) {
		t.Errorf("the secret was printed: %s", &out)
	}
}

// A script must get the same output from etcdutl with the variables of etcdctl, and behind ssh -t.
func TestEtcdutlIgnoresVariablesAndTerminals(t *testing.T) {
	terminal, tty, err := pty.Open()
	if err != nil {
		t.Skipf("no pseudo terminal: %v", err)
	}
	defer terminal.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 24, Cols: 20}); err != nil {
		t.Fatal(err)
	}
	dir := newDataDir(t, t.TempDir())
	run := func(out io.Writer) {
		RunAs("etcdutl", []string{"hashkv", "-w", "table", filepath.Join(dir, "member", "snap", "db")}, nil, out, out)
		RunAs("etcdutl", []string{"defrag", "--data-dir", dir}, nil, out, out)
	}
	var want bytes.Buffer
	run(&want)
	t.Setenv("ETCDCTL_API", "3")
	t.Setenv("ETCDCTL_WRITE_OUT", "json")
	go func() {
		defer tty.Close()
		run(tty)
	}()
	got, _ := io.ReadAll(terminal) // returns an error when the other side is closed
	if strings.ReplaceAll(string(got), "\r\n", "\n") != want.String() || !strings.Contains(want.String(), "HASH") {
		t.Errorf("the output is\n%s\nwant\n%s", got, &want)
	}
}
