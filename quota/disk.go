package quota

const (
	// reserveBytes is the free space that the disk of the database needs for writes to be accepted.
	reserveBytes = 16 << 20
	// Only 1/reusablePart of the free pages inside the database file counts as free space. The other pages may be too scattered for large
	// values.
	reusablePart = 4
	// recoveryBytes is the minimum free space on every disk. It is reserved for the time when writes are refused: for log entries with
	// deletions, compactions and alarms, and for commits of the database.
	recoveryBytes = 8 << 20
	// mostRewrittenBytes limits the reserve for DatabaseSpace.Rewritten, so that a large database does not refuse
	// writes while many gigabytes are free.
	mostRewrittenBytes = 1 << 30
)

// Disk describes the free space on the disk of a directory.
type Disk struct {
	Dir string
	// Writes are accepted only if FreeBytes is at least NeededBytes.
	FreeBytes, NeededBytes int64
}

// Full reports whether the disk has too little free space for writes.
func (d Disk) Full() bool { return d.FreeBytes < d.NeededBytes }

// DatabaseSpace contains the sizes, in bytes, that determine how much free space a database needs on its disk.
type DatabaseSpace struct {
	Reusable  int64 // free pages of the file, which new data uses first
	Pending   int64 // accepted writes that are not in the file yet
	Temporary int64 // copies of the database that will be deleted soon, such as that of a defragmentation
	Rewritten int64 // pages that a compaction may write again, if the file system then keeps their old space
}

// DatabaseDisk returns the state of the disk with the database. refused reports whether this member currently refuses writes because of a
// lack of space.
func DatabaseDisk(dir string, free int64, space DatabaseSpace, refused bool) Disk {
	reserve := reserveBytes + min(space.Rewritten, mostRewrittenBytes)
	return newDisk(dir, free, reserve+space.Pending-space.Reusable/reusablePart-space.Temporary, refused)
}

// LogDisk returns the state of a disk that contains only the log. It needs less free space, because the log deletes its oldest segments.
func LogDisk(dir string, free int64, refused bool) Disk { return newDisk(dir, free, 0, refused) }

// newDisk returns the state of a disk. While writes are refused, a quarter more free space is needed, so that the first writes after the
// alarm do not raise the alarm again.
func newDisk(dir string, free, needed int64, refused bool) Disk {
	needed = max(needed, recoveryBytes)
	if refused {
		needed += needed / 4
	}
	return Disk{Dir: dir, FreeBytes: free, NeededBytes: needed}
}
