package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/snapshot/backup/s3"
)

// copySource copies the data that --from names into a temporary directory.
func (w *workspace) copySource(ctx context.Context, environ []string, notes io.Writer) error {
	w.from = snapshotOrPath(w.clusterDir(), w.from)
	if err := w.protectSource(environ); err != nil {
		return err
	}
	dir, remove, err := tempDir()
	if err != nil {
		return err
	}
	w.atEnd(remove)
	w.config.Engine.From, err = engine.CopySource(ctx, w.from, filepath.Join(dir, "source"), s3.Open, notes)
	if err != nil {
		return fmt.Errorf("--from %s: %w", w.from, err)
	}
	return nil
}

// snapshotOrPath returns the file that the command snapshot has saved in dir under a name, or else the name. As for the
// command restore, a file of this name takes precedence.
func snapshotOrPath(dir, name string) string {
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return name
	}
	kept := engine.KeptPath(dir, name)
	if _, err := os.Stat(kept); err != nil {
		return name
	}
	return kept
}

// restoreSource fills the directories of processes with the data of --from. The engine does this for virtual members.
func (w *workspace) restoreSource(config localcluster.Config) error {
	if config.Engine.From == "" || config.Virtual {
		return nil
	}
	if _, err := engine.Restore(context.Background(), config.Engine.From, 0, config.Places()); err != nil {
		return fmt.Errorf("--from %s: %w", w.from, err)
	}
	return nil
}

// protectSource returns an error if the cluster would change or delete the source of --from.
func (o *options) protectSource(environ []string) error {
	isKept := contains(filepath.Join(o.Dir, engine.KeptDir), o.from)
	if contains(o.Dir, o.from) && !isKept && !o.Virtual && o.usesDataDir() {
		return fmt.Errorf("--from %s is inside --data-dir, whose contents would be replaced; move it, or choose another directory", o.from)
	}
	flags, err := o.Parse(1, environ)
	if err == nil && flags.Upkeep.BackupTo != "" && contains(flags.Upkeep.BackupTo, o.from) {
		return errors.New("--upkeep-backup-to names the repository of --from, and would remove backups from it; choose another location")
	}
	return nil // CheckFlags reports invalid flags
}

// contains reports whether a file or a repository is the same as outer, or inside it.
func contains(outer, location string) bool {
	inside, err := filepath.Rel(resolved(outer), resolved(location))
	return err == nil && filepath.IsLocal(inside)
}

// resolved returns the same path for all names of a file or of a repository. It ignores the server of a bucket, which has many names.
func resolved(location string) string {
	if strings.HasPrefix(location, "s3://") {
		bucket, _ := s3.Parse(location) // opening the repository reports the error
		return filepath.Join("s3", bucket.Bucket, bucket.Prefix)
	}
	if store, err := s3.Open(location); err == nil {
		location = store.Location()
	}
	return withoutLinks(location)
}

// withoutLinks resolves the symbolic links in the part of a path that exists.
func withoutLinks(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(withoutLinks(parent), filepath.Base(path))
}
