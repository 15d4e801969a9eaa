package tls

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// TestLocal checks that `upkeep local --tls` starts a cluster that works with the printed command lines, and that
// refuses clients without a certificate.
func TestLocal(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	local := startLocal(t, dir)
	defer func() {
		if code := local.Stop(); code != 0 {
			t.Errorf("exit code %d\n%s", code, local.Output())
		}
	}()
	var exports, curl string
	for line := range strings.Lines(local.Output()) {
		switch line = strings.TrimSpace(line); {
		case strings.HasPrefix(line, "export "):
			exports += line + "\n"
		case strings.HasPrefix(line, "curl "):
			curl = line
		}
	}
	proc.Build(t, "upkeepctl")
	shell := func(script string) (string, error) {
		said, err := exec.CommandContext(t.Context(), "bash", "-c", "export no_proxy=*\n"+script).CombinedOutput()
		return strings.TrimSpace(string(said)), err
	}
	for _, tool := range tools(t) {
		if said, err := shell(exports + tool + " put greeting hello --command-timeout 30s"); said != "OK" {
			t.Errorf("%s: %v, %s", tool, err, said)
		}
		if said, err := shell(exports + "unset ETCDCTL_CERT ETCDCTL_KEY\n" + tool + " get greeting --command-timeout 1s"); err == nil {
			t.Errorf("%s without a certificate: %s", tool, said)
		}
	}
	if _, err := exec.LookPath("curl"); err == nil {
		if said, err := shell(exports + strings.Replace(curl, "curl ", "curl -s ", 1)); said != `{"health":"true","reason":""}` {
			t.Errorf("%s: %v, %s", curl, err, said)
		}
	}
}

// startLocal starts a local cluster and waits until all members serve clients.
func startLocal(t *testing.T, dir string) *proc.Process {
	t.Helper()
	port := ports.FreeWith(t, 1, 2, 10, 11, 12) // the port layout of `upkeep local`
	cmd := exec.Command(proc.Build(t, "upkeep"), "local", "--tls", "--members=2", fmt.Sprint("--base-port=", port), "--data-dir", dir,
		"--color=never", "--", "--unsafe-no-fsync")
	cmd.Args = append(cmd.Args, proc.Steady()...)
	local := proc.Spawn(t, cmd)
	local.Await("Ctrl-C stops all")
	return local
}
