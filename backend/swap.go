package backend

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/internal/trust"
)

// ErrDirectorySync marks a replacement of the file that has taken place, but may not survive a crash. Views show the
// new file, and commits have failed permanently.
var ErrDirectorySync = errors.New("backend: the directory could not be synced after a rename")

// swapKind says what the new file of a swap contains.
type swapKind int

const (
	sameState  swapKind = iota // the copy of a defragmentation: the pending changes are later committed to it
	otherState                 // the file of Replace: the pending changes are dropped
)

// swap renames a synced bbolt file over the backend's file and switches to it. It runs on the
// committer goroutine. It takes ownership of db, even if it returns an error.
func (b *Backend) swap(db *dbfile.DB, from string, kind swapKind) error {
	old := b.current

	// 1. Prepare the new file for readers.
	next, stateBytes, err := b.prepareSwap(db, kind)
	if err != nil {
		return err
	}
	file := next.handle

	// 2. Rename it. From here on, this process uses the new file. A crash may leave either one until step 3 has synced
	// the directory, and both have the same log index.
	if err := b.renameOver(old, from); err != nil {
		next.unref()
		file.unref()
		return err
	}
	if file.unlock, err = db.FollowRename(b.cfg.Path, file.file, b.cfg.fstat); err != nil {
		b.cfg.Logger.Error("could not reopen the renamed database, so it cannot grow; restart the member",
			zap.Error(err))
	}
	b.sizes.state.Store(stateBytes)

	// 3. Make the rename durable.
	syncErr := b.cfg.syncDir(filepath.Dir(b.cfg.Path))
	if syncErr != nil {
		syncErr = fmt.Errorf("%w: %w", ErrDirectorySync, syncErr)
	}

	// 4. Switch the committer and new readers to the new file. The old one is closed after its last view.
	b.switchTo(next, kind, syncErr)
	old.unref()
	if kind == otherState && syncErr == nil {
		b.forgetOldDamage()
	}
	if b.cfg.OnReplace != nil {
		b.cfg.OnReplace()
	}
	return syncErr
}

// prepareSwap returns the first read transaction of db, and its result for StateBytes. After an error, db is closed.
func (b *Backend) prepareSwap(db *dbfile.DB, kind swapKind) (next *sharedTx, stateBytes int64, err error) {
	file, err := newHandle(db.DB, b.reaper, b.current.trust) // a copy inherits what is known about its data
	if err != nil {
		return nil, 0, err
	}
	file.lastCommit.Store(&trust.LastCommit{After: b.state.Load().shared.sums})
	next, err = file.firstTx()
	if err != nil {
		file.unref()
		return nil, 0, err
	}
	if kind == sameState {
		return next, b.StateBytes(), nil
	}
	file.trust = b.current.trust.Received()
	stateBytes, err = countState(next)
	if err := cmp.Or(err, next.learnSums()); err != nil {
		next.unref()
		file.unref()
		return nil, 0, err
	}
	return next, stateBytes, nil
}

// renameOver gives the file at from the name of old, which is the current file.
func (b *Backend) renameOver(old *handle, from string) (err error) {
	if b.cfg.InPlace != nil {
		if err := b.cfg.InPlace(from); err != nil {
			return err
		}
	}
	old.aside, err = dbfile.TakePlace(from, b.cfg.Path, b.cfg.rename)
	return err
}

// switchTo makes the file of next the current one. syncErr is the result of syncing its directory.
func (b *Backend) switchTo(next *sharedTx, kind swapKind, syncErr error) {
	b.pipeline.mu.Lock()
	defer b.pipeline.mu.Unlock()
	if kind == otherState {
		b.dropPendingLocked(next)
	}
	old := b.current
	b.current = next.handle
	b.lastFailure = failedCommit{}
	b.origin.Store(b.Origin().next(kind, b.sizes.last().file, next.tx.Size()))
	b.install(next)
	durable, _ := b.Durable()
	if syncErr == nil || next.index < durable {
		b.durable.Store(&applied{next.index, next.term})
	}
	if syncErr != nil {
		// A power failure could leave either file. So the old one must stay complete, the log must keep the entries
		// that only one of them contains, and no further commit may be reported as durable.
		old.mayReturn = true
		b.pipeline.failLocked(syncErr)
	}
}

// install publishes shared as the state that readers see. shared must be a sharedTx of the current
// handle. install must be called either before the pipeline runs, or on the committer goroutine
// with the pipeline's lock held.
func (b *Backend) install(shared *sharedTx) {
	old := b.state.Load()
	s := &readState{shared: shared, open: b.pipeline.mu.open.run}
	if b.pipeline.mu.frozen != nil {
		s.committing = b.pipeline.mu.frozen.run
	}
	b.state.Store(s)
	b.accounts = accountsOf(shared)
	b.sizes.set(shared, b.accounts, 0)
	b.sizes.measureHoles(shared)
	if old != nil {
		old.shared.unref()
	}
}
