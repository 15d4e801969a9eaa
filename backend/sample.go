package backend

import (
	"context"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Fill describes the pages that are in use, in shares of their size.
type Fill struct {
	Unused float64 // the space that they leave unused
	Copy   float64 // their size after a defragmentation
}

// Sample estimates how well the pages are filled. It reads about a thousand of them, however large the file is.
//
// If pick is not nil, Sample calls it for about as many revisions, with the share of all keys and values for which each
// of them stands. k and v are valid only during the call.
func (b *Backend) Sample(ctx context.Context, pick func(k, v []byte, share float64) error) (_ Fill, err error) {
	shared, err := b.pin()
	if err != nil {
		return Fill{}, err
	}
	defer shared.unref()
	defer func() {
		if r := recover(); r != nil { // bbolt panics on a damaged page
			err = boltfile.Corruptf("%s: %v", b.cfg.Path, r)
		}
	}()
	live := max(b.Sizes().Live(), 1)
	s, err := boltfile.TakeSample(ctx, shared.tx, shared.file, schema.Key.Name(), live)
	for i := 0; err == nil && pick != nil && i < len(s.Picks); i++ {
		err = pick(s.Picks[i].Key, shared.get(s.Picks[i].Key), s.Picks[i].Bytes/s.Pairs)
	}
	unused := min(s.Unused/float64(live), 1)
	return Fill{Unused: unused, Copy: 1 - unused + s.UnusedInCopy/float64(live)}, err
}
