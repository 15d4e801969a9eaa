package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/snapshot"
)

type laggingError struct{}

func (laggingError) Is(target error) bool { return target == snapshot.ErrMissingHash }

func (laggingError) Error() string {
	return "the WAL may have writes that the database lacks. To include them, start the member, and stop it cleanly. " +
		"To do without them, run `upkeepctl snapshot restore DIR --skip-hash-check --data-dir NEW`"
}

func (s *Source) openDirectory(ctx context.Context, dir string, accept Tolerance) error {
	s.path = datadir.Database(dir)
	if accept == Unchecked {
		return nil
	}
	found, err := s.checkDatabase(ctx)
	if err != nil {
		return err
	}
	log, noLog := wal.Load(vfs.OS{}, datadir.WAL(dir)) // --wal-dir may have moved it
	if noLog == nil && len(log.Entries) > 0 {
		s.Lags = log.Entries[len(log.Entries)-1].GetIndex() > found.applied
	}
	mayLag := s.Lags || (noLog != nil && !found.sealed && snapshot.CheckRestored(ctx, s.path) != nil)
	if mayLag && accept < Lagging {
		return laggingError{}
	}
	return nil
}

// stopped describes the database of a member that does not run.
type stopped struct {
	applied uint64
	sealed  bool // whether it is as a clean stop has left it
}

// checkDatabase checks a database against the seal and the checksums beside it, as a member would. That takes a store,
// which writes to its files, so it works on a copy. etcd and a restore write neither file.
func (s *Source) checkDatabase(ctx context.Context) (found stopped, err error) {
	locked, err := backend.OpenFile(ctx, s.path)
	if err != nil {
		return found, err
	}
	defer locked.Close()
	found.applied, _ = locked.Applied()
	files := []string{s.path}
	for _, path := range []string{backend.SealPath(s.path), checkpointBeside(s.path)} {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			files = append(files, path)
		}
	}
	if len(files) == 1 || filepath.Base(s.path) != filepath.Base(datadir.Database("")) {
		return found, nil
	}
	dir, err := s.tempDir()
	if err != nil {
		return found, err
	}
	defer os.RemoveAll(dir)
	for _, path := range files {
		if _, err := copyInto(ctx, dir, path); err != nil {
			return found, err
		}
	}
	found.sealed, err = checkCopy(ctx, filepath.Join(dir, filepath.Base(s.path)))
	if errors.Is(err, backend.ErrCorrupt) || errors.Is(err, mvcc.ErrCorrupt) {
		err = fmt.Errorf("the database is corrupt: %w. Use another member's. To salvage this one, run "+
			"`upkeepctl snapshot restore DIR --skip-hash-check --data-dir NEW`", err)
	}
	return found, err
}

func checkpointBeside(database string) string {
	return filepath.Join(filepath.Dir(database), datadir.CheckpointName)
}

func checkCopy(ctx context.Context, path string) (sealed bool, err error) {
	db, err := backend.Open(backend.Config{Path: path, NoSync: true})
	if err != nil {
		return false, err
	}
	defer db.Close()
	store, err := mvcc.Open(db, mvcc.Config{Checkpoints: mvcc.Checkpoints{Path: checkpointBeside(path)}})
	if err != nil {
		return false, err
	}
	defer store.Close()
	if err := store.CompleteCheck(ctx); err != nil {
		return false, err
	}
	return db.Provenance() == backend.Sealed, db.Damage()
}

// copyInto copies a file into a temporary directory, and returns the path of the copy.
func copyInto(ctx context.Context, dir, path string) (string, error) {
	in, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer in.Close()
	out, err := os.Create(filepath.Join(dir, filepath.Base(path)))
	if err != nil {
		return "", inTemp(err)
	}
	_, err = io.Copy(out, pace.Reader(ctx, in))
	if err = errors.Join(err, out.Close()); err != nil && ctx.Err() == nil {
		err = inTemp(err)
	}
	return out.Name(), err
}
