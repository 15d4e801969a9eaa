package backend

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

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
	// 1. Prepare the new file for readers. A copy inherits what is known about its data.
	old := b.current
	h, err := newHandle(db.DB, b.reaper, old.trust)
	if err != nil {
		return err
	}
	h.lastCommit.Store(&trust.LastCommit{After: b.state.Load().shared.sums})
	shared, err := h.firstTx()
	if err != nil {
		h.unref()
		return err
	}
	state := b.StateBytes()
	if kind == otherState {
		h.trust = old.trust.Received()
		state, err = countState(shared)
		err = cmp.Or(err, shared.learnSums())
	}

	// 2. Rename it. After that, there is no way back.
	if err == nil && b.cfg.InPlace != nil {
		err = b.cfg.InPlace(from)
	}
	if err == nil {
		old.aside, err = dbfile.TakePlace(from, b.cfg.Path, b.cfg.rename)
	}
	if err != nil {
		shared.unref()
		h.unref()
		return err
	}
	if h.unlock, err = db.FollowRename(b.cfg.Path, h.file, b.cfg.fstat); err != nil {
		b.cfg.Logger.Error("could not reopen the renamed database, so it cannot grow; restart the member",
			zap.Error(err))
	}
	b.sizes.state.Store(state)
	syncErr := b.cfg.syncDir(filepath.Dir(b.cfg.Path))

	// 3. Switch the committer and new readers to it. The old file is closed after its last view.
	b.pipeline.mu.Lock()
	if kind == otherState {
		b.dropPendingLocked(shared)
	}
	b.current, b.lastFailure = h, failedCommit{}
	b.origin.Store(b.Origin().next(kind, b.sizes.file.Load(), shared.tx.Size()))
	b.install(shared)
	if durable, _ := b.Durable(); syncErr == nil || shared.index < durable {
		b.durable.Store(&applied{shared.index, shared.term})
	}
	if syncErr != nil {
		// A power failure could leave either file. So the old one must stay complete, the log must keep the entries
		// that only one of them contains, and no further commit may be reported as durable.
		old.mayReturn = true
		syncErr = fmt.Errorf("%w: %w", ErrDirectorySync, syncErr)
		b.pipeline.failLocked(syncErr)
	}
	b.pipeline.mu.Unlock()
	old.unref()

	if kind == otherState && syncErr == nil {
		h.trust.Announce()
		if err := b.unseal(); err != nil {
			b.cfg.Logger.Warn("could not remove the record of the old file's damage", zap.Error(err))
		}
	}
	if b.cfg.OnReplace != nil {
		b.cfg.OnReplace()
	}
	return syncErr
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

// Origin describes how the backend got its current file. Page IDs and transaction IDs can be compared only between
// states with the same origin.
type Origin struct {
	// Opened is the time of Open, and Replacements the number of times that the file has been replaced since then.
	Opened       time.Time
	Replacements int64

	// The other fields describe the last replacement. Defragmented is set if it came from Defrag, and not from Replace.
	Defragmented          bool
	SizeBefore, SizeAfter int64 // as in Sizes.File
}

// Origin returns the origin of the current file. It changes just before readers see a new file.
func (b *Backend) Origin() Origin { return *b.origin.Load() }

// next returns the origin after a swap.
func (o Origin) next(kind swapKind, sizeBefore, sizeAfter int64) *Origin {
	return &Origin{
		Opened: o.Opened, Replacements: o.Replacements + 1,
		Defragmented: kind == sameState, SizeBefore: sizeBefore, SizeAfter: sizeAfter,
	}
}
