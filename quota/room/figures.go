package room

import (
	"cmp"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Reported returns the input for Decide from the figures that members report to each other. These do not include
// --upkeep-min-retention, which only the leader applies.
func Reported(members []*schedulepb.Figures, recovering bool) Cluster {
	var counted *schedulepb.Account // all members have the same data, so one account can stand in for a missing one
	for _, f := range members {
		counted = cmp.Or(counted, f.Account)
	}
	c := Cluster{Size: len(members), Recovering: recovering}
	for _, f := range members {
		m := Member{Quota: f.Quota, File: f.File, Uncounted: f.Account == nil, Needs: NeedsOf(f)}
		if a := f.Account; a != nil {
			later := cmp.Or(a.PackedLater, a.PackedData)
			m.Packed = Sizes{a.Packed, a.PackedRetained, a.PackedRetained, a.PackedData, later}
		} else {
			data := cmp.Or(counted.GetPackedData(), f.InUse)
			m.Packed = Sizes{f.InUse, f.InUse, f.InUse, data, data}
		}
		m.SetDisk(FreeOf(f), f.FullDisk)
		c.Members = append(c.Members, m)
	}
	return c
}

// FreeOf returns the free space that a member reports for the disk of its database, or reserve.Unknown.
func FreeOf(f *schedulepb.Figures) int64 { return reserve.Measured(f.DiskFree, nil) }

// NeedsOf returns Member.Needs from the figures of a member.
func NeedsOf(f *schedulepb.Figures) reserve.Needs {
	n := f.DiskNeeds
	return reserve.Needs{
		Others: n.GetOthers(), Neighbors: n.GetNeighbors(), Tombstones: n.GetTombstones(), Rewritten: n.GetRewritten(),
		Reusable: n.GetReusable(), MakesHoles: n.GetMakesHoles(), Holes: n.GetHoles(),
	}
}
