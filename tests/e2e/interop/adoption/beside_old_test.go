package adoption

import (
	"regexp"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestBesideEtcd34 checks that members of etcd 3.4 and of Upkeep never form a cluster, regardless of the order in which they are started.
func TestBesideEtcd34(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	old, upkeep := proc.Peer(t, "etcd-3.4"), proc.Build(t, "upkeep")
	c := proc.Start(t, old, 3)
	put := func(m *proc.Member, key string) {
		t.Helper()
		if _, err := m.Client().Put(t.Context(), key, "v"); err != nil {
			t.Fatal(err)
		}
	}
	m := c.Members[2]
	put(m, "a") // until it has applied a write, etcd 3.4 stores no index, from which Upkeep could find the peers

	t.Log("one member is changed over")
	m.Stop()
	m.Replace(upkeep, m.DataDir)
	m.Launch()
	if code := m.WaitExit(); code != 1 || !regexp.MustCompile(`runs etcd 3\.4\.\d+: .*stop all of its members`).MatchString(m.Output()) {
		t.Errorf("exit code %d: %s", code, m.Output())
	}
	m.Replace(old, m.DataDir)
	m.Restart()
	put(m, "b")

	t.Log("one member is left behind")
	c.Stop()
	for _, changed := range c.Members[:2] {
		changed.Replace(upkeep, changed.DataDir)
		changed.Launch()
	}
	for _, changed := range c.Members[:2] {
		changed.WaitReady()
	}
	m.Launch()
	put(c.Members[0], "c")
	time.Sleep(3 * time.Second)
	put(c.Members[1], "d")
	m.Kill()
	m.Replace(upkeep, m.DataDir)
	m.Restart()
	resp, err := m.Client().Get(t.Context(), "d")
	if err != nil || resp.Count != 1 {
		t.Errorf("the last member has %v, %v", resp, err)
	}
}
