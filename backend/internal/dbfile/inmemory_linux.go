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

// bytesInMemory returns how many of the first bytes of a part of a memory map are in the kernel's page cache. The part
// has at most warmerBytes. Asking the kernel takes a fraction of the time needed to read the pages. If a seccomp filter
// is active, bytesInMemory does not ask, and returns 0.
// BenchmarkFile/new/hash/warm in package backend shows the gain.
func bytesInMemory(address, size uintptr) uintptr {
	if filtered() {
		return 0
	}
	const leastPage = 4096
	var pages [warmerBytes/leastPage + 1]byte
	page := uintptr(unix.Getpagesize())
	start, end := address-address%page, address+size
	if _, _, err := unix.Syscall(unix.SYS_MINCORE, start, end-start, uintptr(unsafe.Pointer(&pages))); err != 0 {
		return 0
	}
	for i, state := range pages[:(end-start+page-1)/page] {
		if state&1 == 0 {
			return max(start+uintptr(i)*page, address) - address
		}
	}
	return size
}
