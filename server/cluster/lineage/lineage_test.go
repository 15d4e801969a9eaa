package lineage

import "testing"

// Upkeep 0.6.0 has recorded two ancestors, and the member is forced twice more.
func TestSurvivors(t *testing.T) {
	p := Ancestry{Ancestors: []uint64{100, 101}, Survivor: 1}.Leave(102, 2).Leave(103, 3)
	for ancestor, want := range map[uint64]uint64{100: 0, 101: 1, 102: 2, 103: 3, 104: 0} {
		if got := p.SurvivorOf(ancestor); got != want {
			t.Errorf("the survivor of %d is %d, want %d", ancestor, got, want)
		}
	}
}
