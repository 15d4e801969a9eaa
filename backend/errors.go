package backend

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/vfs"
)

var (
	ErrClosed = errors.New("backend: closed")
	// ErrReplaced is returned by calls that wait for a batch if Replace drops that batch.
	ErrReplaced = errors.New("backend: state was replaced by a snapshot")
	// ErrAbandoned is returned when a call needs a commit, but the backend has been abandoned.
	ErrAbandoned = errors.New("backend: abandoned")
	// ErrBusy is returned by Defrag if a defragmentation is already running.
	ErrBusy = errors.New("backend: defragmentation is already running")
	// ErrNoDiskSpace matches every SpaceError.
	ErrNoDiskSpace = errors.New("backend: not enough free disk space")
	// ErrCopyDiffers is returned if the copy of a database differs from the original. The original stays in use.
	ErrCopyDiffers = errors.New("backend: the new file differs from the old one, which stays in use; check the disk and the memory")
	// ErrCorrupt matches every error about damage to the file.
	ErrCorrupt = boltfile.ErrCorrupt
	// ErrNoPage is returned for a page number beyond the end of the file.
	ErrNoPage = boltfile.ErrNoPage
	// ErrLocked matches every LockedError.
	ErrLocked = errors.New("backend: file is locked by another process")
)

// SpaceError reports that a copy of the database does not fit on the disk.
type SpaceError struct {
	Dir string
	// NeededBytes includes the reserve that must remain free beside the copy.
	NeededBytes, FreeBytes int64
}

func (e *SpaceError) Error() string {
	return fmt.Sprintf("%v in %s: %s", ErrNoDiskSpace, e.Dir, e.Figures())
}

// Figures returns the part of the message that states the needed and the free space.
func (e *SpaceError) Figures() string {
	const mebibyte = 1 << 20
	return fmt.Sprintf("a copy of the database needs %.1f MiB, %.1f MiB are free", float64(e.NeededBytes)/mebibyte, float64(e.FreeBytes)/mebibyte)
}

func (e *SpaceError) Is(target error) bool { return target == ErrNoDiskSpace }

// LockedError reports that a file could not be opened because another process holds its lock. PID
// is 0 if that process could not be determined.
type LockedError struct {
	Path    string
	PID     int
	Command string
}

func (e *LockedError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("backend: %s is locked by another process", e.Path)
	}
	return fmt.Sprintf("backend: %s is locked by process %d (%s)", e.Path, e.PID, e.Command)
}

func (e *LockedError) Is(target error) bool { return target == ErrLocked }

// errInDoubt marks a commit that failed so late that, after a crash, the file may contain either
// the new or the previous state.
var errInDoubt = errors.New("backend: the file may or may not hold the last transaction")

// isPermanent reports whether retrying a failed commit is pointless. After all other errors, such
// as a full disk or an I/O error, the batch is kept and the commit is retried. Nothing is lost,
// because the log still has the entries.
//
// Retrying is safe if pages could not be written or synced. bbolt has rolled back the transaction,
// so its pages are free and will be written again, and the pages of the last durable state are
// untouched. Retrying is not safe if the meta page could not be synced; see afterFailedCommit.
func isPermanent(err error) bool {
	if errors.Is(err, ErrCorrupt) || errors.Is(err, errInDoubt) {
		return true
	}
	return errors.Is(err, syscall.EBADF) || vfs.IsReadOnly(err)
}
