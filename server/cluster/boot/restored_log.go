package boot

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// AdoptRestoredLog moves the log of a restore without --wal-dir to the member's --wal-dir, if that has none. etcd
// starts from such a directory, too, so operators leave the flag out. A log with which a member has run stays.
//
// The copy is durable before the original is removed. After a crash in between, the original is ignored.
func AdoptRestoredLog(ctx context.Context, o Options) error {
	dir, files := NewDir(o.Config), o.Disk.Files()
	from := dir.withoutWALDir()
	hasLog, err := dir.Started()
	segments, _ := from.segments()
	if hasLog || err != nil || len(segments) != 1 {
		return nil // the start reports the errors of its directories
	}
	lock, err := from.lockWAL()
	if err != nil {
		return err
	}
	defer lock.Close()
	if !from.isAsRestored(ctx, files) {
		return nil
	}
	if err := dir.prepareOne("--wal-dir", dir.WAL, dir.WAL); err != nil {
		return err
	}
	if err := moveSegment(files, segments[0], dir.WAL); err != nil {
		return fmt.Errorf("moving the log of the restore from %s to --wal-dir %q: %w", from.WAL, dir.WAL, err)
	}
	o.Logger.Info("moved the log of the restore to --wal-dir", zap.String("from", from.WAL), zap.String("to", dir.WAL))
	return nil
}

// withoutWALDir returns the paths that the member would have without --wal-dir.
func (d Dir) withoutWALDir() Dir {
	d.WAL = d.defaultWAL()
	return d
}

// isAsRestored reports whether the log and the database are those of a restore, and have seen no election.
func (d Dir) isAsRestored(ctx context.Context, files vfs.FS) bool {
	log, err := wal.Load(files, d.WAL)
	if err != nil || log.Snapshot.GetIndex() == 0 || log.HardState.GetTerm() > 1 {
		return false
	}
	file, err := backend.OpenSealed(ctx, d.DB)
	if err != nil {
		return false
	}
	defer file.Close()
	applied, term := file.Applied()
	return applied <= endOf(log).Index && term <= 1
}

// moveSegment moves a file of the log to a directory, which may be on another file system.
func moveSegment(files vfs.FS, path, dir string) error {
	target := filepath.Join(dir, filepath.Base(path))
	err := vfs.WriteDurably(files, target+".tmp", target, func(w io.Writer) error {
		segment, err := os.Open(path)
		if err != nil {
			return err
		}
		defer segment.Close()
		_, err = io.Copy(w, segment)
		return err
	})
	if err != nil {
		return err
	}
	if err := files.SyncDir(filepath.Dir(filepath.Clean(dir))); err != nil { // dir may be new
		return err
	}
	if err := files.Remove(path); err != nil {
		return err
	}
	return files.SyncDir(filepath.Dir(path))
}
