package integrity

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// twoFaults starts a cluster in which one member differs in the key k, and has the alarm CORRUPT. Then the same member
// or another one finds damage in a second key.
func twoFaults(t *testing.T, differs, damaged int) *cluster.Cluster {
	c := precious(t)
	c.Put("second", "valuable")
	c.MoveLeader(c.Member(0))
	diverge(c.Member(differs), "precious")
	check(t, c)
	c.Member(damaged).DamageValue("valuable")
	_ = read(t, c.Member(damaged), "second")
	time.Sleep(5 * time.Second) // until the damage is recorded
	return c
}

func TestRequestedRebuildRefusesADoubtfulSource(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := twoFaults(t, 1, 2)
		sound, m := c.Member(0), c.Member(2)
		c.MoveLeader(c.Member(1))
		sound.Stop()
		rebuild := &upkeeppb.RunRequest{Kind: schedulepb.Kind_REBUILD, Members: []uint64{m.Server().ID()}}
		if ended := run(t, c, rebuild); !strings.Contains(ended.Message, "is in doubt") {
			t.Fatalf("the rebuild has ended with %v", ended)
		}
		sound.Restart()
		c.WaitApplied()
		if _, err := m.Server().Rebuild(t.Context(), repair.Options{From: sound.Server().ID()}); err != nil {
			t.Fatal(err)
		}
		c.Wait("the member to serve", func() bool { return read(t, m, "k") == nil })
	})
}

func TestAlarmOutlastsDamageThatEndsWithoutARebuild(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := twoFaults(t, 2, 2)
		m := c.Member(2)
		m.Stop()
		m.DamageValue("waluable") // flips the bit back
		m.Reconfigure(heals)
		m.Restart()
		time.Sleep(10 * time.Second)
		if damage := m.Server().Replica().Backend.Damage(); damage != nil {
			t.Fatalf("the damage has not ended: %v", damage)
		}
		if read(t, m, "k") == nil {
			t.Error("the outvoted member serves keys")
		}
		if alarms := corruptAlarms(c); len(alarms) != 1 || alarms[0] != m.Server().ID() {
			t.Errorf("%s still differs in the key k, but CORRUPT is raised for %x", m.Name, alarms)
		}
	})
}
