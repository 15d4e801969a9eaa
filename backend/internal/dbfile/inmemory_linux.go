package dbfile

import (
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// filtered reports whether a seccomp filter restricts the system calls of this process. Many filters,
// for example systemd's @system-service, kill a process that calls mincore.
var filtered = sync.OnceValue(func() bool {
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	if err != nil {
		return err != unix.EINVAL // EINVAL: the kernel does not support filters
	}
	return mode != 0
})

// inMemory reports whether a part of a memory map, of at most warmerBytes, is completely in the
// kernel's page cache. Asking the kernel takes a fraction of the time needed to read the pages. If
// a seccomp filter is active, inMemory does not ask, and returns false.
// BenchmarkFile/new/hash/warm in package backend shows the gain.
func inMemory(address, size uintptr) bool {
	if filtered() {
		return false
	}
	const leastPage = 4096
	var pages [warmerBytes/leastPage + 1]byte
	page := uintptr(unix.Getpagesize())
	end := address + size
	address -= address % page
	if _, _, err := unix.Syscall(unix.SYS_MINCORE, address, end-address, uintptr(unsafe.Pointer(&pages))); err != 0 {
		return false
	}
	for _, state := range pages[:(end-address+page-1)/page] {
		if state&1 == 0 {
			return false
		}
	}
	return true
}
