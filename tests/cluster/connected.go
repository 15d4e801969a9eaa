package cluster

import (
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/harness/fleet"
)

// cuts records which connections between members Partition and Mute have cut, and in which direction. Faults that a
// test injects through Network are not included.
type cuts struct {
	mu   sync.Mutex
	dirs map[direction]bool
}

type direction struct{ from, to *Member }

func (c *cuts) add(from, to *Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dirs == nil {
		c.dirs = map[direction]bool{}
	}
	c.dirs[direction{from, to}] = true
}

func (c *cuts) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dirs = nil
}

// between reports whether the connection between two members is cut in at least one direction.
func (c *cuts) between(a, b *Member) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dirs[direction{a, b}] || c.dirs[direction{b, a}]
}

// connected returns the reachable members that can exchange messages with a majority of the voters and with the leader.
// Maintenance waits for these members only, since the others cannot catch up.
func (c *Cluster) connected() []*Member {
	reachable := slices.DeleteFunc(c.reachable(), func(m *Member) bool { return m.machine.Ended() })
	voters := slices.DeleteFunc(c.Members(), func(m *Member) bool { return m.learner })
	inMajority := func(m *Member) bool {
		linked := 0
		for _, v := range voters {
			if slices.Contains(reachable, v) && !c.cuts.between(m, v) {
				linked++
			}
		}
		return linked > len(voters)/2
	}
	out := slices.DeleteFunc(slices.Clone(reachable), func(m *Member) bool { return !inMajority(m) })
	leads := func(m *Member) bool { s := m.Server(); return s != nil && s.Leader() == s.ID() }
	if i := slices.IndexFunc(out, leads); i >= 0 {
		leader := out[i]
		out = slices.DeleteFunc(out, func(m *Member) bool { return c.cuts.between(m, leader) })
	}
	return out
}

// describeCuts lists the members that m is cut off from. The result is empty if there are none.
func (c *Cluster) describeCuts(m *Member, members []*Member) string {
	var names []string
	for _, other := range members {
		if c.cuts.between(m, other) {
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
