package quota

import "testing"

func TestNeighbors(t *testing.T) {
	var n Neighbors
	n.Greeted(1, Machine())
	n.Greeted(2, Machine()+1)
	n.Greeted(3, 0) // it names no machine
	n.Greeted(4, Machine())
	n.Greeted(4, Machine()+1) // it has moved
	for member, want := range map[uint64]bool{1: true, 2: false, 3: false, 4: false, 5: false} {
		if n.Has(member) != want {
			t.Errorf("member %d: want %t", member, want)
		}
	}
}
