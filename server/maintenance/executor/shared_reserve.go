package executor

import (
	"context"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// This file keeps a state transfer from taking the reserve of other members on the same disk. Only the sender knows
// what its keys owe, and only the receiver knows whether its disk is the one that is short of space.

// SharedReserve returns the free space that a member must leave when it receives the state of this one. It is 0 if the
// cluster has no quorum without the receiver, because not even a compaction is possible until it has caught up.
func SharedReserve(ctx context.Context, me *self.Self, neighbors *quota.Neighbors, to uint64) int64 {
	if !neighbors.Has(to) || !hasQuorumWithout(ctx, me, to) {
		return 0
	}
	return reserve.Shared(me.Space.Measure().Needs)
}

// hasQuorumWithout reports whether this leader can commit entries without the given member.
func hasQuorumWithout(ctx context.Context, me *self.Self, absent uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	voters, working := 0, 0
	for _, m := range me.Cluster.Members() {
		if m.IsLearner {
			continue
		}
		voters++
		if m.ID == me.ID || (m.ID != absent && takesEntries(ctx, me.Transport, m.ID)) {
			working++
		}
	}
	return working > voters/2
}

// takesEntries reports whether another member can store new entries. A connection does not show that: the disk of the
// member may be full, or it may wait for the state, too.
func takesEntries(ctx context.Context, through *transport.Transport, id uint64) bool {
	if !through.TakesPart(id) {
		return false
	}
	_, isEtcd := through.EtcdVersion(id)
	return isEtcd || !maintenance.IsStuck(callFigures(ctx, through, id))
}

// DatabaseBytes returns the space that returns to the disk when a received state replaces the database.
func DatabaseBytes(me *self.Self) int64 {
	sizes := me.Backend.Sizes()
	return sizes.File - sizes.Holes
}
