package backend

import (
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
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
	ErrLocked = dbfile.ErrLocked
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
