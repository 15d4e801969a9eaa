package mixed

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestChangeOverAndBack replaces the members of an etcd cluster with members of Upkeep, one by one, while clients
// write. Each new member becomes the leader once. Then all of them are replaced with members of etcd again.
func TestChangeOverAndBack(t *testing.T) {
	t.Parallel()
	clusters := map[string]int{"etcd": 3}
	// In a short run, only TestVersions covers the older versions of etcd.
	if longrun.Asked(t) {
		clusters = map[string]int{"etcd": 5, "etcd-3.6": 3, "etcd-3.5": 3}
	}
	for version, members := range clusters {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			etcd, upkeep := proc.Peer(t, version), ourProgram(t, version)
			c := proc.Start(t, etcd, members, "--strict-reconfig-check=false")
			w := startWriter(t, c)
			w.check("at first")
			for _, m := range c.Members {
				m.Setenv("UPKEEP_PLAIN_LOG", "true") // etcd ignores this variable
				change(m, upkeep)
				w.check(m.Name + " runs Upkeep")
				c.MoveLeader(c.Client(), m)
				w.check(m.Name + " leads")
			}
			for _, m := range c.Members {
				change(m, etcd)
				w.check(m.Name + " is etcd's again")
				c.MoveLeader(c.Client(), m)
				w.check(m.Name + " leads as etcd")
			}
		})
	}
}

// change stops a member and starts another program with the same data directory and flags.
func change(m *proc.Member, program string) {
	m.Stop()
	m.Replace(program, m.DataDir)
	m.Restart()
}
