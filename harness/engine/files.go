package engine

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/internal/printable"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/snapshot/source"
)

// SnapshotFiles is the pattern of the names of the snapshots in Settings.DataDir. They remain if the program is killed.
const SnapshotFiles = temporaryPrefix + "*.db"

// RescuedFiles is the pattern of the names of the snapshots whose restore has not completed. They may be the only copy
// of the data, so they are never deleted.
const RescuedFiles = rescuedPrefix + "*.db"

// KeptDir is the directory in Settings.DataDir for the snapshots of a cluster that keeps its data. Only the user
// deletes them.
const KeptDir = "snapshots"

const temporaryPrefix, rescuedPrefix = "temporary-snapshot-", "unfinished-restore-"

// files manages the snapshots and the directories of virtual members in Settings.DataDir.
type files struct {
	dir       string
	durable   bool              // snapshots are synced
	snapshots map[string]string // the paths of the snapshots of this test, by their names
	clusters  int               // counts the directories of virtual members
	old       []string          // paths for sweep
	sweeping  sync.WaitGroup
}

// newDir returns the directory for new virtual members, and discards the previous one.
func (f *files) newDir() (string, error) {
	if f.clusters > 0 {
		f.old = append(f.old, filepath.Join(f.dir, strconv.Itoa(f.clusters)))
	}
	f.clusters++
	dir := filepath.Join(f.dir, strconv.Itoa(f.clusters))
	return dir, os.MkdirAll(dir, 0o700)
}

// save saves a snapshot of a member, with all acknowledged writes, and returns the path of the file.
func (f *files) save(ctx context.Context, o fleet.Operator, m *fleet.Member) (string, error) {
	return f.create(func(file *os.File) error {
		return o.Snapshot(ctx, m, func(stream io.Reader) error { return copySnapshot(ctx, stream, file) })
	})
}

// KeptPath returns the file for a snapshot of a cluster that keeps its data in dir. The name may have any characters.
func KeptPath(dir, name string) string {
	return filepath.Join(dir, KeptDir, url.QueryEscape(name)+".db")
}

func (f *files) keptPath(name string) string { return KeptPath(f.dir, name) }

// keep moves a file from save to keptPath, where it outlasts resets and this run.
func (f *files) keep(name, path string) error {
	err := os.MkdirAll(filepath.Join(f.dir, KeptDir), 0o700)
	if err == nil {
		err = vfs.RenameDurably(vfs.OS{}, path, f.keptPath(name))
	}
	if err != nil {
		f.discard(path)
	}
	return err
}

// keptNames returns the names of the snapshots in KeptDir.
func (f *files) keptNames() (names []string) {
	paths, _ := vfs.Find(filepath.Join(f.dir, KeptDir), "*.db") // the directory may not exist
	for _, path := range paths {
		if name, err := url.QueryUnescape(strings.TrimSuffix(filepath.Base(path), ".db")); err == nil {
			names = append(names, name)
		}
	}
	return names
}

// names returns the names of all snapshots.
func (f *files) names() []string {
	return append(f.keptNames(), slices.Sorted(maps.Keys(f.snapshots))...)
}

// list returns the answer to "snapshot list".
func (f *files) list() string {
	names := f.names()
	if len(names) == 0 {
		return "there are no snapshots; snapshot NAME saves one"
	}
	for i, name := range names {
		names[i] = printable.Line(name)
	}
	return strings.Join(names, "\n")
}

// load copies a user's source, which may be in the directory of a member, and makes it the snapshot with a name.
func (f *files) load(ctx context.Context, name, path string) error {
	if info, err := os.Stat(path); err != nil || (!info.Mode().IsRegular() && !info.IsDir()) {
		return cmp.Or(err, errors.New("it is not a regular file"))
	}
	from, err := openSource(ctx, path, source.Complete, backup.OpenStore)
	if errors.Is(err, snapshot.ErrMissingHash) && source.KindOf(path) == source.File {
		return errors.New("it is not a complete snapshot; snapshot save FILE creates one")
	}
	if err != nil {
		return err
	}
	defer from.Close()
	if path, err = from.Snapshot(ctx); err != nil {
		return err
	}
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	if path, err = f.create(func(file *os.File) error { return copySnapshot(ctx, in, file) }); err == nil {
		f.snapshots[name] = path
	}
	return err
}

// copySnapshot copies a snapshot, and checks its hash.
func copySnapshot(ctx context.Context, from io.Reader, to *os.File) error {
	_, err := snapshot.Copy(ctx, snapshot.FromReader(from), to, snapshot.SaveOptions{})
	return err
}

// create creates the file of a snapshot, and returns its path.
func (f *files) create(write func(*os.File) error) (string, error) {
	file, err := os.CreateTemp(f.dir, SnapshotFiles)
	if err != nil {
		return "", err
	}
	err = write(file)
	if err == nil && f.durable {
		err = file.Sync()
	}
	if err = cmp.Or(err, file.Close()); err != nil {
		os.Remove(file.Name())
	}
	return file.Name(), err
}

// forgetSnapshots deletes the snapshots of a test.
func (f *files) forgetSnapshots() {
	for name := range f.snapshots {
		f.forget(name)
	}
}

func (f *files) forget(name string) {
	f.discard(f.snapshots[name])
	delete(f.snapshots, name)
}

// discard deletes a snapshot, unless its restore has not completed.
func (f *files) discard(path string) {
	if strings.HasPrefix(filepath.Base(path), temporaryPrefix) {
		f.old = append(f.old, path)
	}
}

// renameSnapshot changes the prefix of a snapshot's file, and returns the new path.
func (f *files) renameSnapshot(name, prefix string) (string, error) {
	old := f.snapshots[name]
	path := filepath.Join(filepath.Dir(old), prefix+old[strings.LastIndex(old, "-")+1:])
	if err := os.Rename(old, path); err != nil {
		return "", err
	}
	f.snapshots[name] = path
	return path, nil
}

// sweep deletes discarded files in the background, because this can take longer than the rest of the reset on a busy
// disk. It is called outside the bubble. It ignores errors, because the caller of Start deletes the whole directory in
// the end.
func (f *files) sweep() {
	for _, dir := range f.old {
		f.sweeping.Go(func() { _ = os.RemoveAll(dir) })
	}
	f.old = nil
}

func (f *files) close() {
	f.forgetSnapshots()
	f.sweep()
	f.sweeping.Wait()
}
