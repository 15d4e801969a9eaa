package backend

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/internal/routine"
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

// AwaitCommits calls wait, which waits for commits, such as Flush. If they keep failing, it cancels the wait and
// returns their error. Maintenance tasks use it, because a task that waited for a full disk would block all others.
func (b *Backend) AwaitCommits(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var failure error
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for failure == nil && routine.Sleep(ctx, 2*maxBackoff) == nil {
			failure = b.Err()
		}
	})
	err := wait(ctx)
	cancel()
	if watching.Wait(); err != nil && failure != nil {
		return fmt.Errorf("this member cannot commit to its database; check its disk: %w", failure)
	}
	return err
}
