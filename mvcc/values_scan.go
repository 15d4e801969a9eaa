package mvcc

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// denseSpacing is the average distance between revisions below which it is faster to scan the file than to search for
// each revision.
const denseSpacing = 4

// scanIfDense is a shortcut for fetch, if the revisions are close to each other. It returns the number of positions at
// the start of b.order that it has read. BenchmarkPage/ordered shows the gain.
func (b *buffer) scanIfDense(view *checkedView) (read int, err error) {
	rev := func(n int) revision.Revision { return b.found[b.order[n]].Rev }
	last := len(b.order) - 1
	if last <= 8 || rev(last).Main-rev(0).Main >= int64(denseSpacing*last) {
		return 0, nil
	}
	var from, to [revision.TombstoneLen]byte
	start := revision.AppendKey(from[:0], rev(0), false)
	end := revision.AppendKey(to[:0], rev(last), true)
	steps := 0
	err = view.Scan(start, end, func(k, v []byte) error {
		at, _, err := revision.ParseKey(k)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if at == rev(read) {
			if err := view.checkPair(&b.found[b.order[read]], v); err != nil {
				return err
			}
			b.raw[b.order[read]] = v
			read++
		}
		steps++
		// Give up if the scan finds little, because large transactions have many changes in one revision.
		if read > last || steps > last+2*denseSpacing*read {
			return errStop
		}
		return nil
	})
	if err != nil && err != errStop {
		return 0, view.damaged(err)
	}
	return read, nil
}
