package digest

import (
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Difference describes a part in which the members differ.
type Difference struct {
	Part string
	// Members has the sorted IDs of the members outside the majority. It is empty if there is no majority.
	Members []uint64
	// Damage reports whether these members were once equal to the others in this part. If not, they may have differed
	// from the start: each member of etcd 3.4 salts the passwords by itself.
	Damage bool
}

// Judge compares the digests of some members, by their IDs. size is the number of all members, and earlier has the
// agreements of the last comparison. Judge returns the differences, and the agreements for the next comparison.
func Judge(
	digests map[uint64]Digest, size int, earlier []*schedulepb.Agreement,
) (found []Difference, agreements []*schedulepb.Agreement) {
	agreed := map[string][]uint64{}
	for _, a := range earlier {
		agreed[a.Part] = a.Members
	}
	answered := map[string][]uint64{} // a later release may have more parts
	for _, id := range slices.Sorted(maps.Keys(digests)) {
		for part := range digests[id] {
			answered[part] = append(answered[part], id)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(answered)) {
		ids := answered[part]
		hash := func(id uint64) uint64 { return digests[id][part] }
		switch {
		case len(count(ids, hash)) > 1:
			found = append(found, differences(part, ids, hash, size, agreed[part])...)
		case len(ids) == size && part != shortTTLs:
			agreed[part] = ids
		}
	}
	if slices.ContainsFunc(found, func(d Difference) bool { return d.Part == "leases" }) {
		found = slices.DeleteFunc(found, func(d Difference) bool { return d.Part == shortTTLs })
	}
	for _, part := range slices.Sorted(maps.Keys(agreed)) {
		agreements = append(agreements, &schedulepb.Agreement{Part: part, Members: agreed[part]})
	}
	return found, agreements
}

// count returns the number of members with each hash.
func count(ids []uint64, hash func(id uint64) uint64) map[uint64]int {
	counts := map[uint64]int{}
	for _, id := range ids {
		counts[hash(id)]++
	}
	return counts
}

// differences judges a part in which the given members have several hashes. agreed has those that were once equal.
func differences(part string, ids []uint64, hash func(uint64) uint64, size int, agreed []uint64) (found []Difference) {
	known := slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return !slices.Contains(agreed, id) })
	diverged := len(count(known, hash)) > 1
	counts := count(ids, hash)
	outside := slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return counts[hash(id)] > size/2 })
	if len(outside) == len(ids) {
		return []Difference{{Part: part, Damage: diverged}}
	}
	for _, damage := range []bool{true, false} {
		d := Difference{Part: part, Damage: damage}
		for _, id := range outside {
			if damage == (diverged && slices.Contains(known, id)) {
				d.Members = append(d.Members, id)
			}
		}
		if len(d.Members) > 0 {
			found = append(found, d)
		}
	}
	return found
}
