package nospace

import (
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// This file keeps a state transfer from taking the reserve of other members on the same disk. Only the sender knows
// what its keys owe, and only the receiver knows whether its disk is the one that is short of space.

// SharedReserve returns the free space that a member must leave when it receives the state of this one. It is 0 if the
// cluster has no quorum without the receiver, because not even a compaction is possible until it has caught up.
func SharedReserve(me *self.Self, neighbors *quota.Neighbors, to uint64) int64 {
	voters, connected := 0, 0
	for _, m := range me.Cluster.Members() {
		if m.IsLearner {
			continue
		}
		voters++
		if m.ID == me.ID || (m.ID != to && !me.Transport.ActiveSince(m.ID).IsZero()) {
			connected++
		}
	}
	if !neighbors.Has(to) || connected <= voters/2 {
		return 0
	}
	return reserve.Shared(me.Space.Measure().Needs)
}

// DatabaseBytes returns the space that returns to the disk when a received state replaces the database.
func DatabaseBytes(me *self.Self) int64 {
	sizes := me.Backend.Sizes()
	return sizes.File - sizes.Holes
}
