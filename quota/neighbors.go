package quota

import (
	"os"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// Machine identifies the machine of this process. Ordinary containers on one Linux machine have the same ID, although
// their host names differ.
var Machine = sync.OnceValue(func() uint64 {
	if id, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		return xxhash.Sum64(id)
	}
	name, _ := os.Hostname()
	return xxhash.Sum64String(name)
})

// Neighbors has the members that run on this machine, and so may use the same disk. A member counts from its first
// hello to this process on, also while it is down. The zero value has none.
type Neighbors struct{ ids sync.Map }

// Greeted records the machine in the hello of a member.
func (n *Neighbors) Greeted(member, machine uint64) { n.ids.Store(member, machine == Machine()) }

// Has reports whether a member is a neighbor.
func (n *Neighbors) Has(member uint64) bool {
	has, _ := n.ids.Load(member)
	return has == true
}
