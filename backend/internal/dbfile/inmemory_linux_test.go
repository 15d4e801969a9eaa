package dbfile

import (
	"bytes"
	"math"
	"os"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// TestScanInMemory checks that a scan does not read ahead pages that are already in memory.
func TestScanInMemory(t *testing.T) {
	if filtered() {
		t.Skip("a seccomp filter restricts the system calls of this process")
	}
	f := fileWith(t, 2000)
	defer f.Close()
	var c Cursor
	defer c.Close()
	c.Resume(f.tx.Bucket(schema.Key.Bytes()), f.file, math.MaxInt)
	file, warm, keys := &pagesRead{}, &c.warm, 0
	for warm.file = file; c.InChunk(); c.Next() {
		keys++
	}
	if keys != 2000 || warm.run < leastRun {
		t.Errorf("the scan found %d keys, want 2000, and passed %d consecutive pages", keys, warm.run)
	}
	if len(file.calls) > 0 {
		t.Errorf("the scan read pages %v, although they were in memory", file.calls)
	}
}

// An answer of the kernel also covers the next values, but only up to the first page that is not in memory.
func TestWarmerReadsOnlyMissingPages(t *testing.T) {
	if filtered() || os.Getpagesize() != testPage {
		t.Skip("a seccomp filter restricts the system calls of this process, or its pages have another size")
	}
	const pages = 100
	mapped, err := unix.Mmap(-1, 0, pages*testPage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	must(t, err)
	defer unix.Munmap(mapped)
	copy(mapped, bytes.Repeat([]byte{1}, len(mapped)))
	for _, missing := range []int{10, 31, 99} {
		must(t, unix.Madvise(mapped[missing*testPage:][:testPage], unix.MADV_DONTNEED))
	}
	file := &pagesRead{}
	w := &warmer{file: file, base: uintptr(unsafe.Pointer(&mapped[0])), pageSize: testPage, pages: pages}
	for page := uint64(0); page < pages; page += 2 {
		w.read(page, page+2)
	}
	w.read(40, 42)
	w.read(9, 11) // before the last answer
	if want := [][2]int64{{10, 12}, {30, 32}, {98, 100}, {9, 11}}; !slices.Equal(file.calls, want) {
		t.Errorf("the warmer read pages %v, want %v", file.calls, want)
	}
}
