package safety

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// Kept is the number of snapshots that a folder keeps.
const Kept = 3

// These suffixes follow the name of a snapshot that is not complete.
const (
	partSuffix     = ".part"     // a copy that is being written
	replacedSuffix = ".replaced" // a database file that lacks its hash
)

// ownName matches the names of snapshots. The folder never touches other files, such as a snapshot that was renamed.
var ownName = lazyregexp.New(`^before-restore-[0-9]{8}T[0-9]{6}Z-[a-z]+-[0-9]+\.db$`)

// Name returns the name for a new snapshot. The number distinguishes the recoveries of one second, and kind says what
// it counts.
func Name(now time.Time, kind string, number uint64) string {
	return fmt.Sprintf("before-restore-%s-%s-%d.db", now.UTC().Format("20060102T150405Z"), kind, number)
}

// Folder is the folder with the safety snapshots of a member.
type Folder struct {
	Dir string

	backend  *backend.Backend
	disk     *quota.DiskSpace
	logger   *zap.Logger
	replaced chan struct{} // wakes Run
	// completing is held by Complete.
	completing routine.Mutex
}

// Open returns the folder for a database, and removes what a killed process has left unfinished. No entries may be
// applied meanwhile.
func Open(dir string, db *backend.Backend, disk *quota.DiskSpace, logger *zap.Logger) *Folder {
	f := &Folder{Dir: dir, backend: db, disk: disk, logger: logger, replaced: make(chan struct{}, 1)}
	unfinished := f.find(partSuffix)
	for _, path := range f.find(replacedSuffix) {
		if f.isDatabase(path) { // the restore is applied again
			unfinished = append(unfinished, path)
		}
	}
	f.remove(unfinished)
	return f
}

// Path returns the path of the snapshot with the given name.
func (f *Folder) Path(name string) string { return filepath.Join(f.Dir, name) }

// SaveOptions are the options of Save.
type SaveOptions struct {
	// EvenIfDamaged saves a database that is known to be damaged. Such a snapshot must not be given to other members.
	EvenIfDamaged bool
	Progress      func(done, total int64) // may be nil
}

// Save copies the database to a snapshot with the given name.
func (f *Folder) Save(ctx context.Context, name string, o SaveOptions) error {
	if err := os.MkdirAll(f.Dir, 0o700); err != nil {
		return err
	}
	root := filepath.Dir(f.Dir)
	defer vfs.KeepOwner(root, "") // if the owner cannot be changed, the start has already said so
	if err := (vfs.OS{}).SyncDir(root); err != nil {
		return err
	}
	take := f.backend.Snapshot
	if o.EvenIfDamaged && f.backend.Damage() != nil {
		take = f.backend.UncheckedSnapshot
	}
	image, err := take(ctx)
	if err != nil {
		return err
	}
	defer image.Close()
	_, err = snapshot.SaveImage(ctx, image, f.Path(name), snapshot.SaveOptions{Progress: o.Progress})
	return err
}

// KeepHistory saves the database before all of its history is compacted, unless the snapshot would leave no room for
// writes. A recovery must continue in any case, so a failure is only logged.
func (f *Folder) KeepHistory(name string) {
	if !ownName.MatchString(name) || f.has(name) { // the entry may be applied a second time
		return
	}
	var err error
	if size, spare := f.backend.Sizes().File, f.disk.DataShares().Spare; size > spare {
		err = fmt.Errorf("the snapshot needs %d bytes, but the disk can spare only %d", size, max(spare, 0))
	} else {
		f.logger.Warn("saving the history before the recovery; the election waits for this", zap.Int64("bytes", size))
		err = f.Save(context.Background(), name, SaveOptions{EvenIfDamaged: true})
	}
	if err != nil {
		f.logger.Error("the recovery keeps all keys, but cannot save their history", zap.Error(err))
		return
	}
	f.logger.Warn("saved the history before the recovery; `upkeepctl diff` and `undo --from` can read this snapshot",
		zap.String("path", f.Path(name)))
	f.prune(name)
}

// Bytes returns the size of the snapshots.
func (f *Folder) Bytes() (sum int64) {
	for _, path := range f.find("") {
		if info, err := os.Stat(path); err == nil {
			sum += vfs.AllocatedBytes(info)
		}
	}
	return sum
}

// prune removes the oldest snapshots beyond Kept. The one named newest stays, even if the clock has gone back.
func (f *Folder) prune(newest string) {
	others := slices.DeleteFunc(f.find(""), func(path string) bool { return path == f.Path(newest) })
	f.remove(others[:max(0, len(others)-(Kept-1))])
}

func (f *Folder) remove(paths []string) {
	for _, path := range paths {
		if err := os.Remove(path); err != nil {
			f.logger.Warn("cannot remove an old or unfinished safety snapshot", zap.Error(err))
		} else {
			f.logger.Info("removed an old or unfinished safety snapshot", zap.String("path", path))
		}
	}
}

func (f *Folder) has(name string) bool {
	_, err := os.Stat(f.Path(name))
	return err == nil
}

// find returns the paths that consist of the name of a snapshot and the suffix, oldest first.
func (f *Folder) find(suffix string) []string {
	paths, err := vfs.Find(f.Dir, "before-restore-*.db"+suffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.logger.Warn("cannot list the safety snapshots", zap.Error(err))
	}
	slices.Sort(paths)
	return slices.DeleteFunc(paths, func(path string) bool { return !ownName.MatchString(nameOf(path, suffix)) })
}

// nameOf returns the name of the snapshot that a path with the given suffix belongs to.
func nameOf(path, suffix string) string { return filepath.Base(path[:len(path)-len(suffix)]) }
