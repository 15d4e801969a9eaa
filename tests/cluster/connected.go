package cluster

import (
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/fleet"
)

// connected returns the reachable members that can exchange messages with a majority of the voters and with the leader.
// Maintenance waits for these members only, since the others cannot catch up.
func (c *Cluster) connected() []*Member {
	reachable := slices.DeleteFunc(c.reachable(), func(m *Member) bool { return m.machine.Ended() })
	voters := slices.DeleteFunc(c.Members(), func(m *Member) bool { return m.learner })
	inMajority := func(m *Member) bool {
		linked := 0
		for _, v := range voters {
			if slices.Contains(reachable, v) && !c.cuts.Between(m.machine, v.machine) {
				linked++
			}
		}
		return linked > len(voters)/2
	}
	out := slices.DeleteFunc(slices.Clone(reachable), func(m *Member) bool { return !inMajority(m) })
	leads := func(m *Member) bool { s := m.Server(); return s != nil && s.Leader() == s.ID() }
	if i := slices.IndexFunc(out, leads); i >= 0 {
		leader := out[i]
		out = slices.DeleteFunc(out, func(m *Member) bool { return c.cuts.Between(m.machine, leader.machine) })
	}
	return out
}

// describeCuts lists the members that m is cut off from. The result is empty if there are none.
func (c *Cluster) describeCuts(m *Member, members []*Member) string {
	var names []string
	for _, other := range members {
		if c.cuts.Between(m.machine, other.machine) {
			names = append(names, other.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ", cut off from " + strings.Join(names, " and ")
}

// waitConnected waits until condition holds for every member that is connected to the majority. Without a majority it
// returns at once.
func (c *Cluster) waitConnected(what string, condition func(*Member) bool) {
	c.t.Helper()
	c.Wait(what, func() bool {
		return !slices.ContainsFunc(c.connected(), func(m *Member) bool { return !condition(m) })
	})
}

// catchUp waits until every connected member has applied all entries that any of them had applied when catchUp was
// called. Inside a bubble, it first waits until the members have finished their own requests, such as raising an alarm.
func (c *Cluster) catchUp() {
	c.t.Helper()
	c.settle()
	c.operate("waiting for lagging members to catch up", fleet.Operator.Settle)
}
