package languages

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// Jest calls a test without a context, so the test cannot skip itself.
func TestNoSilentSkipInNode(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "node")
	cmd := exec.Command("node", "-e",
		"require('./packaging/testing/node').withCluster(etcd => etcd.hold(), { flags: ['--members=1'] })()")
	upkeep := proc.Build(t, "upkeep")
	cmd.Dir, cmd.Env = proc.Root(t), append(cmd.Environ(), "UPKEEP="+upkeep, "UPKEEP_ETCD="+upkeep)
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "test.skip : test") {
		t.Errorf("the test has ended with %v:\n%s", err, out)
	}
}
