package safety

import (
	"context"
	"errors"
	"fmt"
	"os"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// KeepReplaced calls replace, which renames another file over the database. If this member has the snapshot with the
// given name, the old file takes its place. All applied entries must be in that file.
func (f *Folder) KeepReplaced(name string, replace func() error) error {
	if !ownName.MatchString(name) || !f.has(name) {
		return replace()
	}
	err := os.Link(f.backend.Path(), f.Path(name)+replacedSuffix)
	if err == nil {
		err = vfs.OS{}.SyncDir(f.Dir)
	} else { // some file systems have no hard links
		err = f.Save(context.Background(), name, SaveOptions{EvenIfDamaged: true})
	}
	if err != nil {
		f.logger.Error("the safety snapshot may lack the writes during the restore", zap.Error(err))
	}
	if err := replace(); err != nil {
		return err
	}
	f.prune(name)
	routine.Signal(f.replaced)
	return nil
}

// Run calls Complete at once and after each KeepReplaced, until ctx ends. The caller of the restore may be gone.
func (f *Folder) Run(ctx context.Context) {
	for {
		if err := f.Complete(ctx); err != nil && ctx.Err() == nil {
			f.logger.Error("cannot complete a safety snapshot; the next start tries again", zap.Error(err))
		}
		if routine.Await(ctx, f.replaced) != nil {
			return
		}
	}
}

// Complete turns the files that KeepReplaced has kept into snapshots.
func (f *Folder) Complete(ctx context.Context) (failures error) {
	f.completing.Lock()
	defer f.completing.Unlock()
	for _, path := range f.find(replacedSuffix) {
		if f.isDatabase(path) {
			continue // it is about to be replaced
		}
		err := snapshot.AppendTrailer(ctx, path)
		if err == nil {
			err = vfs.RenameDurably(vfs.OS{}, path, f.Path(nameOf(path, replacedSuffix)))
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("the writes during the restore are only in %s: %w", path, err))
		}
	}
	return failures
}

// isDatabase reports whether path is a second name of the current database file.
func (f *Folder) isDatabase(path string) bool {
	file, fileErr := os.Stat(path)
	database, databaseErr := os.Stat(f.backend.Path())
	return fileErr == nil && databaseErr == nil && os.SameFile(file, database)
}
