package boltfile

import (
	"bytes"
	"os"

	"github.com/upkeep-kv/upkeep/internal/simdisk"
)

// SyncMeta makes the newest state of a file durable, without changing the file. The caller must hold its lock.
//
// If the last sync of a commit has failed, the meta page may be readable from the kernel's cache, although no later
// sync will write it. A process that trusted this page would overwrite the pages of the state that is on the disk. So
// SyncMeta writes the page again. All other pages of the commit were synced before its meta page was written.
func SyncMeta(f *os.File) error {
	data, err := mapFile(f)
	if err != nil {
		return err
	}
	m := newestMeta(data)
	if m == nil { // bbolt will refuse the file
		return munmap(data)
	}
	page := bytes.Clone(data[m.offset:][:pageHeaderBytes+metaBytes])
	if err := munmap(data); err != nil {
		return err
	}
	if _, err := f.WriteAt(page, int64(m.offset)); err != nil {
		return err
	}
	return simdisk.Sync(f, (*os.File).Sync)
}
