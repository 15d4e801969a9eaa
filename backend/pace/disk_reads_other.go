//go:build !unix

package pace

// blocksRead has no result on this system.
func blocksRead() int64 { return 0 }
