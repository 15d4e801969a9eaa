package command

import (
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	_ "github.com/upkeep-kv/upkeep/tests/support/testenv"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// runAt runs a command with the leader of a cluster as its endpoint.
func runAt(t *testing.T, c *cluster.Cluster, line string) (out, errOut string) {
	t.Helper()
	n := &network{t: t, host: c.Network().Host("127.0.9.9")}
	code, out, errOut := n.run(line, "--endpoints", c.Leader().ClientURL())
	if code != exitOK {
		t.Fatalf("%s: %s", line, errOut)
	}
	return out, errOut
}

func TestDisarmNamesFullMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Put("k", strings.Repeat("v", 1<<20))
		full := c.Follower()
		full.RaiseAlarm(pb.AlarmType_NOSPACE)
		if _, warning := runAt(t, c, "alarm disarm"); warning != "" {
			t.Errorf("no member is full, but the command prints %q", warning)
		}
		full.Reconfigure(func(cfg *config.Config) { cfg.QuotaBackendBytes = 1 << 20 })
		full.RaiseAlarm(pb.AlarmType_NOSPACE)
		_, warning := runAt(t, c, "alarm disarm")
		if !strings.Contains(warning, full.Name+" is still over its quota") || strings.Count(warning, "\n") != 1 {
			t.Errorf("%s is full, but the command prints %q", full.Name, warning)
		}
	})
}

func TestRefusalPrintsItsReasonOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Put("k", "precious"+strings.Repeat(".", os.Getpagesize())) // bbolt may keep a smaller bucket in memory
		m, n := c.Follower(), &network{t: t, host: c.Network().Host("127.0.9.9")}
		m.DamageValue("precious")
		n.run("get k", "--endpoints", m.ClientURL())
		for _, line := range []string{"get other", "put other value"} {
			_, _, errOut := n.run(line, "--endpoints", m.ClientURL())
			if strings.Count(errOut, "the database of this member is damaged") != 1 {
				t.Errorf("%q prints %q", line, errOut)
			}
		}
	})
}

func TestFollowExplainsEachPauseOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		runAt(t, c, "maintenance policy set --settle 30s")
		out, _ := runAt(t, c, "maintenance run defrag --cluster --follow")
		_, afterFirst, _ := strings.Cut(strings.Join(strings.Fields(out), " "), "ended defrag")
		if strings.Count(afterFirst, "to settle") != 2 || !strings.Contains(afterFirst, "28s left") {
			t.Errorf("the run pauses twice, but the command prints:\n%s", out)
		}
	})
}

func TestPolicyResetPrintsVotersOfJoin(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		time.Sleep(time.Second)
		runAt(t, c, "maintenance policy set --voters 5")
		if out, _ := runAt(t, c, "maintenance policy reset"); !strings.Contains(out, "5 -> 3") {
			t.Errorf("the cluster keeps three voters, but the command prints:\n%s", out)
		}
	})
}

// Users choose the names of members, users and roles, and the reason for a pause. None of these may control a terminal.
func TestControlCharactersAreEscaped(t *testing.T) {
	const text, shown = "a\x1b[2J\u202eb", `a\x1b[2J\u202eb`
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Follower().Reconfigure(func(cfg *config.Config) { cfg.Name = text })
		time.Sleep(time.Minute)
		runAt(t, c, "maintenance pause --reason "+text)
		for _, line := range []string{
			"maintenance status", "maintenance history", "member list", "member list -w table", "inspect raft",
			"role add " + text, "role list", "role get " + text,
			"user add --no-password " + text, "user get --detail " + text,
		} {
			out, _ := runAt(t, c, line)
			if strings.ContainsAny(out, "\x1b\u202e") || !strings.Contains(out, shown) {
				t.Errorf("%q prints %q", line, out)
			}
		}
		c.Put("k", text)
		if out, _ := runAt(t, c, "get k --print-value-only"); out != text+"\n" {
			t.Errorf("get prints %q, but values must stay as they are", out)
		}
	})
}

// A line break in a name must not look like a further line of the output.
func TestLineBreaksInNamesAreEscaped(t *testing.T) {
	const name = "a\nb"
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		n := &network{t: t, host: c.Network().Host("127.0.9.9")}
		for _, words := range [][]string{
			{"role add", name}, {"user add --no-password", name}, {"user grant-role", name, name},
			{"user get", name}, {"user get --detail", name}, {"role get", name}, {"user list"}, {"user delete", name},
		} {
			_, out, errOut := n.run(words[0]+" --endpoints "+c.Leader().ClientURL(), words[1:]...)
			if strings.Contains(out, name) || !strings.Contains(out, `a\nb`) {
				t.Errorf("%s prints %q and %q", words[0], out, errOut)
			}
		}
	})
}

func TestSnapshotWithoutALeaderWarns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		c := cluster.Start(t)
		m := c.Follower()
		n.host = c.Network().Host("127.0.9.9")
		for _, warns := range []bool{false, true} {
			code, _, text := n.run("snapshot save -", "--endpoints", m.ClientURL())
			if code != exitOK || strings.Contains(text, "has no leader") != warns {
				t.Errorf("partitioned: %t, exit code %d: %s", warns, code, text)
			}
			c.Partition(m)
			time.Sleep(10 * time.Second)
		}
	})
}

func TestMirrorDetachesLeasesAtTheDestination(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		source, dest := cluster.Start(t, cluster.Members(1)), cluster.Start(t, cluster.Members(1))
		source.Put("k", "v")
		granted, _ := runAt(t, dest, "lease grant 5")
		runAt(t, dest, "put k v --lease "+strings.Fields(granted)[1])
		m := &mirroring{source: source.Leader().Client(), dest: dest.Leader().Client(), f: &mirrorFlags{maxOps: 1}}
		if _, err := m.copy(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		prints(t, dest, "get k", "k v")
	})
}
