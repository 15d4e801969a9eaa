package backend

import "time"

// Origin describes how the backend got its current file. Page IDs and transaction IDs can be compared only between
// states with the same origin.
type Origin struct {
	// Opened is the time of Open, and Replacements the number of times that the file has been replaced since then.
	Opened       time.Time
	Replacements int64

	// The other fields describe the last replacement. Defragmented is set if it came from Defrag, and not from Replace.
	Defragmented          bool
	SizeBefore, SizeAfter int64 // as in Sizes.File
}

// Origin returns the origin of the current file. It changes just before readers see a new file.
func (b *Backend) Origin() Origin { return *b.origin.Load() }

// next returns the origin after a swap.
func (o Origin) next(kind swapKind, sizeBefore, sizeAfter int64) *Origin {
	return &Origin{
		Opened: o.Opened, Replacements: o.Replacements + 1,
		Defragmented: kind == sameState, SizeBefore: sizeBefore, SizeAfter: sizeAfter,
	}
}
