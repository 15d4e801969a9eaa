package mixed

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestMixedCluster kills and stops members, replaces their program, and changes the membership at random, while
// clients write.
func TestMixedCluster(t *testing.T) {
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	seed, _ := longrun.Seed(t)
	t.Logf("UPKEEP_TEST_SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	c := proc.Start(t, etcd, 3, "--strict-reconfig-check=false", "--snapshot-count=100", "--snapshot-catchup-entries=20")
	for _, m := range c.Members {
		m.Setenv("UPKEEP_PLAIN_LOG", "true")
	}
	w := startWriter(t, c)
	end := time.Now().Add(longrun.Length(t, 0))
	for round := 0; round < 4 || time.Now().Before(end); round++ {
		m := c.Members[random.IntN(len(c.Members))]
		program, name := etcd, "etcd"
		if random.IntN(2) == 0 {
			program, name = upkeep, "upkeep"
		}
		how := "stopped"
		if random.IntN(2) == 0 {
			how = "killed"
			m.Kill()
		} else {
			m.Stop()
		}
		if random.IntN(3) == 0 { // the member is down for long enough to need a state transfer
			how += ", away for a while"
			shareEntries(t, c)
		}
		m.Replace(program, m.DataDir)
		m.Restart()
		if random.IntN(2) == 0 {
			c.MoveLeader(c.Client(), m)
			how += ", leads"
		}
		step := m.Name + " " + how + ", and is now " + name
		t.Log(step)
		w.check(step)
		changeMembers(t, c, random)
		w.check(step + ", and the members were changed")
	}
}
