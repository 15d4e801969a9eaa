//go:build !unix

package backend

// blocksRead has no result on this system.
func blocksRead() int64 { return 0 }
