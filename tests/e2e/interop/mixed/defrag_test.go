package mixed

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestDefragOfMixedCluster checks that `upkeepctl defrag --cluster` defragments all members of a mixed cluster, the
// leader last. It must refuse to start while a member is down.
func TestDefragOfMixedCluster(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	etcd, upkeep, ctl := proc.Peer(t, "etcd"), proc.Build(t, "upkeep"), proc.Build(t, "upkeepctl")
	c := proc.Start(t, etcd, 3, "--strict-reconfig-check=false")
	change(c.Members[1], upkeep)
	for _, leader := range c.Members[:2] {
		c.MoveLeader(c.Client(), leader)
		out, err := exec.Command(ctl, "--endpoints", c.Members[2].ClientURL, "defrag", "--cluster").CombinedOutput()
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		if err != nil || len(lines) != 3 || !strings.Contains(lines[2], leader.ClientURL) {
			t.Errorf("with the leader %s at %s: %v\n%s", leader.Name, leader.ClientURL, err, out)
		}
	}
	c.Members[0].Stop()
	out, err := exec.Command(ctl, "--endpoints", c.Members[2].ClientURL, "defrag", "--cluster").CombinedOutput()
	if err == nil || strings.Contains(string(out), "Finished") || !strings.Contains(string(out), "m0 does not answer") {
		t.Errorf("while m0 is down: %v\n%s", err, out)
	}
}
