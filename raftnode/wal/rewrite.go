package wal

import (
	"bytes"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// After a failed sync, the kernel may keep the data in its cache, but no longer try to write it. The next process then
// reads records that are not on the disk, and its own sync succeeds without them. If it appended to such a log, the log
// would have a hole after a reboot. So Open writes every record again for which the log has no proof of a sync. Source:
// Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020.

// unproven is the end of the last segment, from its last mark on. These are usually the records of one sync. In a
// segment of etcd, which has no marks, they are all records. Earlier segments were synced before the next one started.
type unproven struct {
	offset int64
	// data is a copy of the bytes that recovery has checked. Reading them again would not be safe, because the kernel
	// may drop them from its cache at any time.
	data []byte
}

// unproven returns the records of the current segment that were decoded since its last mark.
func (d *decoder) unproven() unproven {
	return unproven{offset: d.lastMark, data: bytes.Clone(d.seg[d.lastMark:d.off])}
}

// rewrite writes the records to their place in the segment, so that the next sync includes them. It does not change the
// content of the file. A power failure therefore cannot damage those records that are already on the disk.
func (u unproven) rewrite(segment vfs.File) error {
	_, err := segment.WriteAt(u.data, u.offset)
	return err
}
