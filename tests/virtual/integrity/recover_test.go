package integrity

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func hex(m *cluster.Member) string { return strconv.FormatUint(m.Server().ID(), 16) }

// differing starts a cluster, damages the database of one follower, and waits until CORRUPT is raised. It returns the
// cluster and this follower.
func differing(t *testing.T, options ...cluster.Option) (*cluster.Cluster, *cluster.Member) {
	t.Helper()
	c := cluster.Start(t, append(options, cluster.Heartbeat(5*time.Second), periodic(time.Minute))...)
	fill(c)
	c.Put("k", "precious")
	c.WaitApplied()
	m := c.Follower()
	diverge(m, "precious")
	c.WaitFor(3*time.Minute, "the alarm", func() bool { return len(corruptAlarms(c)) > 0 })
	return c, m
}

// TestRecoversFromARemovedCorruptMember replaces the damaged member by a new one. After that, all members have the same
// data, but the alarm is still raised. A recovery must disarm it, both on demand and automatically.
func TestRecoversFromARemovedCorruptMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m := differing(t)
		c.RemoveMember(m)
		c.AddMember(false)
		sameHashes(t, c)
		if _, err := c.Client().Put(t.Context(), "k", "v"); err == nil {
			t.Error("a write succeeded while CORRUPT is raised")
		}
		checked := run(t, c, &upkeeppb.RunRequest{Kind: schedulepb.Kind_CHECK})
		if message := checked.Outcomes[0].Message; !strings.Contains(message, "writes are still refused") ||
			!strings.Contains(message, "`upkeepctl maintenance run recover`") {
			t.Errorf("unexpected result of the comparison: %q", message)
		}
		if ended := run(t, c, &upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER}); ended.State != schedulepb.Run_SUCCEEDED {
			t.Errorf("%v", ended)
		}
		c.Put("k", "goes on")
	})
	virtual.Test(t, func(t *testing.T) {
		c, m := differing(t, cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace = true }))
		c.RemoveMember(m)
		c.AddMember(false)
		c.WaitFor(10*time.Minute, "the alarm to be lowered", func() bool { return len(c.Alarms()) == 0 })
		c.Put("k", "goes on")
	})
}

// TestRecoveryFromATie: two members differ, and CORRUPT is raised for no member in particular. A recovery must compare
// them and leave the alarm raised. After one member has been rebuilt from the other, no alarm remains.
func TestRecoveryFromATie(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m := differing(t, cluster.Members(2))
		ended := run(t, c, &upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER})
		if ended.State != schedulepb.Run_FAILED || !strings.Contains(ended.Message, "`upkeepctl maintenance rebuild MEMBER --from MEMBER --disarm`") {
			t.Errorf("%v", ended)
		}
		if found := corruptAlarms(c); len(found) != 1 || found[0] != 0 {
			t.Fatalf("alarms for %x, want one for no member in particular", found)
		}
		ended = run(t, c, &upkeeppb.RunRequest{Kind: schedulepb.Kind_REBUILD, Members: []uint64{m.Server().ID()}, Parameters: []*schedulepb.Parameter{
			{Name: "from", Value: hex(c.Leader())}, {Name: "disarm", Value: "true"},
		}})
		if ended.State != schedulepb.Run_SUCCEEDED {
			t.Fatalf("%v", ended)
		}
		c.Put("k", "goes on")
	})
}

// TestRecoveryFindsAnotherCorruptMember: the member that an old alarm names is gone, but another one is damaged. A
// recovery must compare the members, name the damaged one, and keep writes refused.
func TestRecoveryFindsAnotherCorruptMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, gone := differing(t)
		c.RemoveMember(gone)
		c.AddMember(false)
		// Turn off the periodic comparison, because it could find the damage before the recovery does.
		for _, m := range c.Members() {
			m.Reconfigure(func(cfg *config.Config) { cfg.CorruptCheckTime = 0 })
			m.Restart()
		}
		m := c.Follower()
		diverge(m, "precious")
		ended := run(t, c, &upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER})
		if ended.State != schedulepb.Run_FAILED || !strings.Contains(ended.Message, "`upkeepctl maintenance rebuild "+m.Name+" --disarm`") {
			t.Errorf("%v", ended)
		}
		if found := corruptAlarms(c); len(found) != 2 {
			t.Errorf("alarms for %x, want one for the removed member and one for %s", found, hex(m))
		}
		ended = run(t, c, &upkeeppb.RunRequest{
			Kind: schedulepb.Kind_REBUILD, Members: []uint64{m.Server().ID()}, Parameters: []*schedulepb.Parameter{{Name: "disarm", Value: "true"}},
		})
		if ended.State != schedulepb.Run_SUCCEEDED {
			t.Fatalf("%v", ended)
		}
		c.Put("k", "goes on")
	})
}
