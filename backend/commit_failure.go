package backend

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// failedCommit describes the last commit if it has failed because the disk was full, and decides when the next attempt is
// worthwhile. An attempt that fails is expensive: bbolt then reads the whole database to find its free pages, which takes
// seconds for a large one. Asking the disk for its free space costs nothing.
//
// Only the committer goroutine uses it.
type failedCommit struct {
	err error // nil unless the disk was full
	// needed is the space that is certainly enough for the transaction.
	needed int64
	// before is the free space that the disk reported before the commit. free is the lower one of the values before and after
	// the failure: during the failed commit, space may have become free. Both may be larger than needed, for example if the
	// user has a disk quota.
	before, free int64
	// until is when the next attempt may begin in any case. The transaction may need less space than expected.
	until time.Time
}

const (
	// failedCommitRest is the pause after a failed commit, relative to its duration.
	failedCommitRest = 20
	// maxCommitRest limits this pause, because a commit can also take long for another reason, such as a disk that hangs.
	maxCommitRest = 5 * time.Minute
)

// check is called before each commit. It returns the error of the last commit if it is too early for the next one.
func (f *failedCommit) check(cfg *Config) error {
	free, err := cfg.FreeBytes(filepath.Dir(cfg.Path))
	if f.err != nil && time.Now().Before(f.until) && (err != nil || free < f.needed || free <= f.free) {
		return f.err
	}
	f.before = free
	return nil
}

// ended records the result of the commit of tx, which began at started.
func (f *failedCommit) ended(cfg *Config, tx *bolt.Tx, started time.Time, err error) {
	if !vfs.IsFull(err) {
		*f = failedCommit{}
		return
	}
	f.err = err
	stats := tx.Stats()
	f.needed = stats.GetPageAlloc()
	free, _ := cfg.FreeBytes(filepath.Dir(cfg.Path)) // after an error, check gets the same error
	f.free = min(f.before, free)
	f.until = time.Now().Add(min(failedCommitRest*time.Since(started), maxCommitRest))
}

// recognizeFull returns the error of a commit in a form that vfs.IsFull understands. If bbolt cannot extend the file,
// its error contains only the text of the cause.
func recognizeFull(err error) error {
	if err == nil || vfs.IsFull(err) {
		return err
	}
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		if text, found := strings.CutSuffix(err.Error(), cause.Error()); found {
			return fmt.Errorf("%s%w", text, cause)
		}
	}
	return err
}

// afterFailedCommit returns the error of a failed commit. It makes the error permanent if bbolt now
// reads the failed transaction as the newest state of the file. This happens if the meta page was
// written but could not be synced.
//
// bbolt would continue from that state and reuse pages that only the previous state needs. But readers
// still use the previous state, and a crash may bring it back. Therefore no further commit is allowed.
func afterFailedCommit(db *bolt.DB, id int, err error) error {
	newest := id
	tx, viewErr := dbfile.Begin(db, false)
	if viewErr == nil {
		newest = tx.ID()
		viewErr = tx.Rollback()
	}
	if newest < id {
		return err
	}
	return errors.Join(fmt.Errorf("%w: %w", errInDoubt, err), viewErr)
}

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
