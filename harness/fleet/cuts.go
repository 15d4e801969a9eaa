package fleet

import (
	"sync"

	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
)

// Cuts cuts the network between simulated machines, and records which directions are cut. Data in a cut direction are
// held back until the cut ends, as TCP would retransmit them. Any goroutine may call its methods.
type Cuts struct {
	network *memnet.Network

	mu struct {
		sync.Mutex
		cut map[direction]bool
	}
}

type direction struct{ from, to *machine.Machine }

// NewCuts returns the cuts of a network that has none yet.
func NewCuts(network *memnet.Network) *Cuts {
	c := &Cuts{network: network}
	c.mu.cut = map[direction]bool{}
	return c
}

// Cut cuts both directions between two machines.
func (c *Cuts) Cut(a, b *machine.Machine) {
	c.network.Partition(*a.Host, *b.Host)
	c.record(true, direction{a, b}, direction{b, a})
}

// Mute cuts only the direction from one machine to another.
func (c *Cuts) Mute(from, to *machine.Machine) {
	c.network.Drop(*from.Host, *to.Host)
	c.record(true, direction{from, to})
}

// Heal ends the cuts between two machines.
func (c *Cuts) Heal(a, b *machine.Machine) {
	c.network.Heal(*a.Host, *b.Host)
	c.record(false, direction{a, b}, direction{b, a})
}

// HealAll ends all cuts of the network. Of the given members, those that are paused stay isolated.
func (c *Cuts) HealAll(members []*Member) {
	c.network.HealAll()
	for _, m := range members {
		if m.Machine.Paused() {
			c.network.Isolate(*m.Machine.Host)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.mu.cut)
}

// Between reports whether at least one direction between two machines is cut.
func (c *Cuts) Between(a, b *machine.Machine) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.cut[direction{a, b}] || c.mu.cut[direction{b, a}]
}

func (c *Cuts) record(cut bool, directions ...direction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range directions {
		if cut {
			c.mu.cut[d] = true
		} else {
			delete(c.mu.cut, d)
		}
	}
}
