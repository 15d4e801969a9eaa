//go:build !unix

package dbfile

// blocksRead has no result on this system.
func blocksRead() int64 { return 0 }
