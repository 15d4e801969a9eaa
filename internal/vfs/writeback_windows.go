package vfs

import (
	"os"
	"unsafe"

	"golang.org/x/sys/windows"
)

var flushBuffers = windows.NewLazySystemDLL("ntdll.dll").NewProc("NtFlushBuffersFileEx")

// WriteBack writes the modified data of a file to the disk. The data may then still be in the cache of
// the disk. If the file system supports only complete syncs, as ReFS does, WriteBack performs one.
func WriteBack(f *os.File) error {
	const withoutSync = 2 // FLUSH_FLAGS_NO_SYNC
	var done windows.IO_STATUS_BLOCK
	if flushBuffers.Find() == nil {
		if status, _, _ := flushBuffers.Call(f.Fd(), withoutSync, 0, 0, uintptr(unsafe.Pointer(&done))); status == 0 {
			return nil
		}
	}
	return f.Sync()
}

// StartWriteBack is WriteBack. Only Linux can return before the data is written.
func StartWriteBack(f *os.File) error { return WriteBack(f) }
