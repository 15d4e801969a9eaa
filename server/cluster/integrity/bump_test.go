package integrity

import "testing"

// The hash of the history is 1 without the entry of a bump, and 2 with it.
func TestEntryOfABumpIsNoDifference(t *testing.T) {
	answer := func(id uint64, hash, withBump uint32) Answer {
		a := Answer{Member: Participant{ID: id}}
		a.SetSums(hash, withBump)
		return a
	}
	etcd, has, lost, damaged := answer(1, 2, 0), answer(2, 1, 2), answer(3, 1, 0), answer(4, 7, 8)
	if !has.SameSum(etcd) || !has.SameSum(lost) || !lost.SameSum(has) || has.SameSum(damaged) || lost.SameSum(damaged) {
		t.Error("SameSum is wrong")
	}
	if v := Judge([]Answer{etcd, has, lost, damaged}); len(v.Healthy) != 3 || len(v.Differing) != 1 || v.Differing[0].ID != 4 {
		t.Errorf("%+v", v)
	}
}
