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

// noteReplacement runs on the committer goroutine, before next is installed.
func (b *Backend) noteReplacement(next *sharedTx, defragmented bool) {
	last := b.Origin()
	b.origin.Store(&Origin{
		Opened: last.Opened, Replacements: last.Replacements + 1,
		Defragmented: defragmented, SizeBefore: b.sizes.file.Load(), SizeAfter: next.tx.Size(),
	})
}
