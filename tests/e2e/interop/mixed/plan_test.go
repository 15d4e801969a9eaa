package mixed

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestPlan checks that `upkeepctl adopt --plan` names the next step at every point of an adoption, and changes nothing.
func TestPlan(t *testing.T) {
	longrun.Only(t)
	needsUpkeep(t)
	t.Parallel()
	etcd, upkeep, ctl := proc.Peer(t, "etcd"), ourProgram(t, "etcd"), proc.Build(t, "upkeepctl")
	c := proc.Start(t, etcd, 3, "--strict-reconfig-check=false")
	plan := func(fails bool, want ...string) {
		t.Helper()
		out, err := exec.Command(ctl, "adopt", "--plan", c.Members[1].ClientURL).CombinedOutput()
		if (err != nil) != fails {
			t.Errorf("adopt --plan ended with %v:\n%s", err, out)
		}
		for _, text := range want {
			if !strings.Contains(string(out), text) {
				t.Errorf("the plan lacks %q:\n%s", text, out)
			}
		}
	}
	c.MoveLeader(c.Client(), c.Members[0])
	plan(false, " 1  m1, etcd 3.7", " 2  m2, etcd 3.7", " 3  m0, etcd 3.7", "(the leader)")
	change(c.Members[1], upkeep)
	plan(false, " 1  m2, etcd 3.7", " 2  m0, etcd 3.7", "Upkeep runs on m1.")
	c.Members[2].Stop()
	plan(true, "Fix these problems first:", "m2 does not answer")
	c.Members[2].Replace(upkeep, c.Members[2].DataDir)
	c.Members[2].Restart()
	change(c.Members[0], upkeep)
	plan(false, "No member runs etcd.", "Upkeep runs on m0, m1, m2.")
}
