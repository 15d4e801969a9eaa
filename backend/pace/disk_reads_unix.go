//go:build unix

package pace

import "syscall"

// blocksRead returns the number of blocks that this process has read from disks.
func blocksRead() int64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return int64(usage.Inblock)
}
