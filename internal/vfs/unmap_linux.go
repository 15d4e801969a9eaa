package vfs

import (
	"time"

	"golang.org/x/sys/unix"
)

// Unmapping gigabytes at once blocks the process, for example for 90 ms with a file of 8 GiB. At first,
// only threads that request memory from the system have to wait, but soon all other threads wait for
// these. Forget therefore proceeds in steps. With steps of this size, no delay was noticeable.
const (
	forgetBytes = 16 << 20
	forgetPause = time.Millisecond
	// A step that takes less than forgetNoticed has delayed no thread, and needs no pause. Usually it has found no pages.
	forgetNoticed = 20 * time.Microsecond
)

// Forget prepares a mapped file for unmapping, which is then quick. It removes the pages of the file
// from the address space in steps of forgetBytes, and calls the function pause between them. The
// memory can still be read: the kernel then maps the pages again.
func Forget(mapped []byte, pause func(time.Duration)) {
	for ; len(mapped) > forgetBytes; mapped = mapped[forgetBytes:] {
		began := time.Now()
		if unix.Madvise(mapped[:forgetBytes], unix.MADV_DONTNEED) != nil {
			return // for example because the memory is locked; unmapping it will then take longer
		}
		if time.Since(began) >= forgetNoticed {
			pause(forgetPause)
		}
	}
}
