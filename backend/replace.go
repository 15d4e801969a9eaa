package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// ErrDirectorySync marks a replacement of the file that has taken place, but may not survive a crash. Views show the
// new file, and commits have failed permanently.
var ErrDirectorySync = errors.New("backend: the directory could not be synced after a rename")

// swap renames a synced bbolt file over the backend's file and switches to it. It runs on the
// committer goroutine. It takes ownership of db, even if it returns an error.
//
// If db contains the same state as the old file, drop must be nil. Otherwise the pending changes
// are dropped, and calls that wait for them return the error drop.
func (b *Backend) swap(db *bolt.DB, from string, drop error) error {
	h, err := b.newHandle(db)
	if err != nil {
		return err
	}
	if drop == nil {
		h.content = b.current.content
		h.lastCommit.Store(&lastCommit{after: b.state.Load().shared.written})
	}
	shared, err := b.prepare(h)
	if err != nil {
		h.unref()
		return err
	}
	state := b.StateBytes()
	if drop != nil {
		state, err = countState(shared)
		err = cmp.Or(err, h.learn(shared))
	}
	if err == nil && b.cfg.InPlace != nil {
		err = b.cfg.InPlace()
	}
	if err == nil {
		err = b.takePlace(from)
	}
	if err != nil {
		shared.unref()
		h.unref()
		return err
	}
	b.sizes.state.Store(state)
	syncErr := b.cfg.syncDir(filepath.Dir(b.cfg.Path))
	b.pipeline.mu.Lock()
	if drop != nil {
		b.journals.each(func(j *journal) { j.drop(drop) })
		b.pipeline.dropLocked(drop)
		b.pipeline.lastAppended.main, b.pipeline.lastAppended.sub = shared.lastRevision()
	}
	old := b.current
	b.current, b.lastFailure = h, failedCommit{}
	b.noteReplacement(shared, drop == nil)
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
	if drop != nil && syncErr == nil {
		routine.Signal(b.damageChanged)
		b.unchecked.Store(false)
		b.SetTrusted(true)
		b.provenance.Store(int32(Sealed))
		if err := b.unseal(); err != nil {
			b.cfg.Logger.Warn("could not remove the record of the old file's damage", zap.Error(err))
		}
	}
	if b.cfg.OnReplace != nil {
		b.cfg.OnReplace()
	}
	return syncErr
}

// Replace installs newFile, a database received from another member. newFile is renamed to Path and
// becomes the current state. All pending changes are dropped, and calls that wait for them return
// ErrReplaced. A running defragmentation is canceled. Views taken earlier keep the old state.
//
// Replace must be called by the apply goroutine, between two entries. If it fails, nothing has
// changed and newFile still exists, unless the error is ErrDirectorySync.
func (b *Backend) Replace(ctx context.Context, newFile string) error {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return err
	}
	defer done()
	release, err := b.defrag.takeOver(ctx, ErrReplaced)
	if err != nil {
		return err
	}
	defer release()
	err = b.pipeline.exclusively(ctx, func() error {
		db, err := openBolt(newFile, &b.cfg)
		if err != nil {
			return err
		}
		if err := db.Sync(); err != nil {
			return errors.Join(err, db.Close())
		}
		return b.swap(db, newFile, ErrReplaced)
	})
	if err != nil {
		return fmt.Errorf("replace %s with %s: %w", b.cfg.Path, newFile, err)
	}
	index, term := b.Durable()
	b.cfg.Logger.Info("replaced the backend file", zap.String("path", b.cfg.Path),
		zap.Uint64("applied-index", index), zap.Uint64("applied-term", term))
	return nil
}

// defragSlot ensures that only one defragmentation runs at a time, and lets other calls cancel it.
type defragSlot struct {
	mu struct {
		sync.Mutex
		cancel context.CancelCauseFunc // nil if no defragmentation is running
		done   chan struct{}
	}
}

func (s *defragSlot) begin(ctx context.Context) (_ context.Context, release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.cancel != nil {
		return nil, nil, ErrBusy
	}
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	s.mu.cancel, s.mu.done = cancel, done
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		cancel(nil)
		s.mu.cancel = nil
		close(done)
	}, nil
}

// awaitEnd waits for the end of the running defragmentation, if any.
func (s *defragSlot) awaitEnd(ctx context.Context) error {
	s.mu.Lock()
	done := s.mu.done
	s.mu.Unlock()
	if done == nil {
		return nil
	}
	return routine.Await(ctx, done)
}

// takeOver cancels the running defragmentation, if any, and waits for its end. No other
// defragmentation can start until release is called.
func (s *defragSlot) takeOver(ctx context.Context, why error) (release func(), err error) {
	for {
		if _, release, err = s.begin(ctx); err == nil {
			return release, nil
		}
		s.mu.Lock()
		cancel, done := s.mu.cancel, s.mu.done
		s.mu.Unlock()
		if cancel == nil {
			continue
		}
		cancel(why)
		select {
		case <-done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
