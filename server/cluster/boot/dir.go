package boot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// Dir contains the paths of a member's files. The layout is that of etcd.
type Dir struct {
	Root string
	Snap string // contains the database, raft's snapshot files, and received databases
	WAL  string
	DB   string
}

// MemberPath returns the directory with all data of the member, except for a log in --wal-dir.
func (d Dir) MemberPath() string { return filepath.Dir(d.Snap) }

// Data names the places with the data of the member, for a message.
func (d Dir) Data() string {
	if d.WAL == d.defaultWAL() {
		return d.MemberPath()
	}
	return d.MemberPath() + " and the log in " + d.WAL
}

// DirMode is the mode of the directories that a member creates.
const DirMode = 0o700

// NewDir returns the paths for a configuration. It does not access the disk.
func NewDir(cfg *config.Config) Dir {
	snap := datadir.Snap(cfg.DataDir)
	d := Dir{Root: cfg.DataDir, Snap: snap, DB: filepath.Join(snap, "db"), WAL: cfg.WALDir}
	if d.WAL == "" {
		d.WAL = d.defaultWAL()
	}
	return d
}

func (d Dir) defaultWAL() string { return datadir.WAL(d.Root) }

// transferred returns the path of a database that was received in a state transfer. index is its applied index.
func (d Dir) transferred(index uint64) string {
	return filepath.Join(d.Snap, fmt.Sprintf("%016x.snap.db", index))
}

// IndexCheckpoint returns the path of the file with the index of keys. This file makes a start faster, but is not required.
func (d Dir) IndexCheckpoint() string { return filepath.Join(d.Snap, datadir.CheckpointName) }

// Safety returns the directory for copies of the state before an online restore.
func (d Dir) Safety() string { return filepath.Join(d.Root, "safety") }

// Prepare creates the directories and checks that they can be written.
func (d Dir) Prepare(logger *zap.Logger) error {
	if err := d.refuseUnfinished(); err != nil {
		return err
	}
	if err := d.prepareOne("--data-dir", d.Root, d.Snap); err != nil {
		return err
	}
	if info, err := os.Stat(d.Root); err == nil && othersMayRead(info) {
		logger.Warn("the data directory may be read by others", zap.String("dir", d.Root),
			zap.Stringer("mode", info.Mode().Perm()), zap.String("recommended", "-rwx------"))
	}
	return d.prepareOne(d.walFlag(), d.WAL, d.WAL)
}

// refuseUnfinished returns an error if a restore into the directory was interrupted before the data was in place. The member would
// otherwise start without data.
func (d Dir) refuseUnfinished() error {
	left := slices.DeleteFunc([]string{snapshot.UnfinishedName, snapshot.AssemblyName}, func(name string) bool {
		_, err := os.Stat(filepath.Join(d.Root, name))
		return err != nil
	})
	if len(left) == 0 {
		return nil
	}
	if _, err := os.Stat(filepath.Join(d.Root, "member")); !errors.Is(err, fs.ErrNotExist) {
		return nil // the restored data is complete, and only temporary files of the restore are left
	}
	return fmt.Errorf("--data-dir %q holds a restore that was broken off (%s): run the restore again, or remove the directory",
		d.Root, left[0])
}

// walFlag returns the flag that sets the directory of the log.
func (d Dir) walFlag() string {
	if d.WAL == d.defaultWAL() {
		return "--data-dir"
	}
	return "--wal-dir"
}

// prepareOne creates dir, and a test file in it to check that it is writable. Errors contain the flag and its value, which is dir or a
// directory above it.
func (d Dir) prepareOne(flag, value, dir string) error {
	if info, err := os.Stat(value); err == nil && !info.IsDir() {
		return fmt.Errorf("%s %q is a file, not a directory", flag, value)
	}
	if err := os.MkdirAll(dir, DirMode); err != nil {
		return fmt.Errorf("%s %q: %w", flag, value, err)
	}
	probe, err := os.CreateTemp(dir, "tmp-writable-*")
	if err != nil {
		return fmt.Errorf("%s %q is not writable: %w", flag, value, err)
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// lockWAL locks the directory of the log. The lock of the database is not enough, because two members with different data directories may
// have the same --wal-dir. etcd locks only the segments in the directory, so lockWAL also checks that no segment is locked.
func (d Dir) lockWAL() (io.Closer, error) {
	lock, err := backend.LockDir(d.WAL)
	if err == nil {
		var segments []string
		if segments, err = vfs.Find(d.WAL, "*.wal"); err == nil {
			err = backend.CheckUnlocked(segments)
		}
		if err != nil {
			lock.Close()
		}
	}
	if err != nil {
		return nil, dirError(d.walFlag(), d.WAL, err)
	}
	return lock, nil
}

// dirError adds the flag to an error from opening files in a directory. If permission was denied, it adds advice for the most common
// cause: root has copied the files, and the member runs as another user.
func dirError(flag, dir string, err error) error {
	switch {
	case errors.Is(err, backend.ErrLocked):
		return fmt.Errorf("%s %q is in use: %w", flag, dir, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s %q: %w; its files must belong to the user that runs this (uid %d)", flag, dir, err, os.Getuid())
	}
	return fmt.Errorf("%s %q: %w", flag, dir, err)
}

// Unusable returns the error for a database whose content is invalid.
func (d Dir) Unusable(err error) error {
	return &DamagedError{fmt.Errorf("the database %s cannot be used: %w", d.DB, err)}
}

// RemovedError is the error of a member that was removed from its cluster.
type RemovedError struct {
	ID uint64
	// Left means that an operator has removed the member while it was running. If the member was down, its data does not show who has removed
	// it, and Left is false.
	Left bool
	// Reported means that the removal is not in the data of the member, and only another member says so.
	Reported bool
	dir      Dir
}

// Reason returns the error without the advice, which does not apply to a member that was started with --join.
func (e *RemovedError) Reason() string {
	return fmt.Sprintf("member %s was removed from its cluster", identity.Hex(e.ID))
}

func (e *RemovedError) Error() string {
	// The entry scripts of etcd images wait for the words after "because".
	return fmt.Sprintf("%s: move --data-dir %q away and join as a new member, with `etcdctl member add` and --initial-cluster-state=existing, "+
		"because the member has been permanently removed from the cluster. %s", e.Reason(), e.dir.Root, e.dir.Salvage())
}

// Salvage returns the advice for a directory from which no member can start, although its database is intact. A member
// that has given up its database may have none.
func (d Dir) Salvage() string {
	database := d.DB
	if d.HasGivenUp() {
		if d.hasEmptiedGivenUp() {
			return "If nothing else is left of the cluster, restore a backup, because this member has no database"
		}
		database = d.givenUp()
	}
	return "If nothing else is left of the cluster, make a new one from this data with " +
		cmdline.Ctl("snapshot restore", database, "--skip-hash-check", "--data-dir", "NEW")
}

// Removed returns the error for the directory of a member that was removed from its cluster.
func (d Dir) Removed(id uint64) *RemovedError { return &RemovedError{ID: id, dir: d} }

// removeLeftovers deletes the temporary files of earlier processes. It keeps the temporary files of package wal, which have other names.
// The caller must hold the lock of the database, so that no other process uses the deleted files.
func (d Dir) removeLeftovers() error {
	return errors.Join(removeFiles(d.Snap, datadir.IsTemporary), removeFiles(d.WAL, datadir.IsProbe))
}

// removeTransfers deletes received databases. Call it only if the log does not need them: each of them must be older than the current
// database, or must never have been recorded in the log.
func (d Dir) removeTransfers() error {
	return removeFiles(d.Snap, func(name string) bool {
		digits, isTransfer := strings.CutSuffix(name, ".snap.db")
		_, err := strconv.ParseUint(digits, 16, 64)
		return isTransfer && len(digits) == 16 && err == nil
	})
}

func removeFiles(dir string, matches func(name string) bool) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() && matches(e.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// segments returns the paths of the files of the log.
func (d Dir) segments() ([]string, error) {
	found, err := vfs.Find(d.WAL, "*.wal")
	foreign := func(path string) bool { return !datadir.IsSegment(path) }
	return slices.DeleteFunc(found, foreign), err
}

// Started reports whether the member has a log, which means that it has started before.
func (d Dir) Started() (bool, error) {
	entries, err := os.ReadDir(d.WAL)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return false, nil // if a part of the path is a file, Prepare returns an error
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", d.walFlag(), err)
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), ".wal") }), nil
}
