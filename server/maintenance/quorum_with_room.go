package maintenance

import (
	"slices"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// QuorumWithRoom returns the voters with which the cluster can continue although the disk of one member is full, or nil
// if they are no quorum. If there is such a quorum, that member raises no alarm, and may spend its reserve.
func QuorumWithRoom(full uint64, members []*schedulepb.Figures) []uint64 {
	i := slices.IndexFunc(members, func(f *schedulepb.Figures) bool { return f.Member == full })
	if i < 0 { // it was removed
		return nil
	}
	var ids []uint64
	voters := 0
	for _, f := range members {
		if f.IsLearner {
			continue
		}
		voters++
		if f.Member != full && f.File > 0 && f.FullDisk == nil && TakesPart(f) && canCatchUp(f, members[i]) {
			ids = append(ids, f.Member)
		}
	}
	if len(ids) <= voters/2 {
		return nil
	}
	return ids
}

// canCatchUp reports whether f keeps its reserve when it applies all that another member has. Its free space alone does
// not show that: no alarm can stop the entries that are already committed.
func canCatchUp(f, with *schedulepb.Figures) bool {
	if f.Applied >= with.Applied || f.InUse >= with.InUse {
		return true
	}
	return sizesOf(f).KeepsReserve(with.InUse-f.InUse, with.DiskNeeds.GetTombstones())
}
