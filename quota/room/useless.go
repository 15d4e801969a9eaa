package room

import (
	"strconv"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// UselessCopy reports whether a defragmentation would free nothing, whatever the estimate says. This is so if the last
// one has freed nothing, and since then nothing was compacted or revoked, no page was freed, and the file has not
// grown. last may be nil. Of the figures, only File, InUse, CompactRevision and Account count.
func UselessCopy(last *schedulepb.Outcome, f *schedulepb.Figures) bool {
	if last == nil || last.Result != schedulepb.Outcome_DONE {
		return false
	}
	// Members of etcd and of early releases record no details. Their old free pages cannot be told from new ones, so
	// only a large share counts.
	removed, freed := false, f.InUse < percent(last.SizeAfter, 100-hiddenGainPercent)
	for _, detail := range last.Details {
		n, err := strconv.ParseInt(detail.Value, 10, 64)
		switch detail.Name {
		case DetailCompacted:
			removed = removed || err != nil || n != f.CompactRevision
		case DetailStored:
			removed = removed || f.Account.GetData()+f.Account.GetHistory() < percent(n, 99)
		case DetailInUse:
			freed = f.InUse < n && differ(n, f.InUse)
		}
	}
	return !removed && !freed && !differ(last.SizeBefore, last.SizeAfter) && !differ(last.SizeAfter, f.File)
}

// differ reports whether two sizes differ by more than the few pages that a member's own records take or free.
func differ(a, b int64) bool {
	small, large := min(a, b), max(a, b)
	return shrinks(large, small) || large-small > percent(large, hiddenGainPercent)
}

// Correct raises the estimates of a member whose copy is useless, and whose file therefore has its packed size.
func (m *Member) Correct() {
	if estimate := m.Packed[Defragment]; estimate > 0 && estimate < m.File {
		for step, size := range m.Packed {
			m.Packed[step] = int64(float64(size) / float64(estimate) * float64(m.File))
		}
	}
}
