package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// asidePrefix begins the names of the directories with the data of members that this machine was before. The rest of the name is the time.
const asidePrefix = "member.old"

// damagedPrefix begins the names of damaged databases that were set aside. The rest of the name is the time.
const damagedPrefix = "db.damaged-"

// keepAside is the number of these directories that are kept, if there is space for them.
const keepAside = 2

// SetAside renames the data of a member that must not start again, so that this machine can join its cluster anew.
func SetAside(o Options, reason string) error {
	b := New(o)
	if err := b.Lock(); err != nil {
		return err // another process may still run with this data
	}
	if b.lock != nil {
		defer b.lock.Close()
	}
	aside, err := b.dir.setMemberAside(b.Disk.Files(), reason)
	if err != nil {
		return err
	}
	b.Logger.Warn("set the data of this machine aside, to join the cluster as a new member", zap.String("set-aside", aside), zap.String("reason", reason))
	return nil
}

// setMemberAside returns the new name of the directory with the data. A log in --wal-dir moves to a directory of its own there.
func (d Dir) setMemberAside(files vfs.FS, reason string) (string, error) {
	suffix := asideSuffix("")
	if d.WAL != d.defaultWAL() {
		// A member that has lost its log must not start from the rest of it with the database of another member. So the next start must complete
		// this if it is interrupted.
		if err := files.MkdirAll(d.Snap, DirMode); err != nil {
			return "", err
		}
		if err := d.WriteNote(files, Note{Reason: reason, Rejoin: true}); err != nil {
			return "", err
		}
		if err := d.setLogAside(files, filepath.Join(d.WAL, asidePrefix+suffix)); err != nil {
			return "", err
		}
	}
	aside := filepath.Join(d.Root, asidePrefix+suffix)
	err := vfs.RenameDurably(files, d.MemberPath(), aside)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return aside, err
}

func (d Dir) setLogAside(files vfs.FS, to string) error {
	segments, err := d.segments()
	if err != nil {
		return err
	}
	if err := files.MkdirAll(to, DirMode); err != nil {
		return err
	}
	for _, s := range segments {
		if err := vfs.RenameDurably(files, s, filepath.Join(to, filepath.Base(s))); err != nil {
			return err
		}
	}
	return nil
}

// dropAside deletes old data that was set aside: all but the newest keepAside directories, and also these if the disk has less free space than
// they take. The machine needs the space for the data of its cluster. Call it only after the cluster has accepted this machine.
func (d Dir) dropAside(disk Disk) error {
	var errs []error
	roots := []string{d.Root}
	if d.WAL != d.defaultWAL() {
		roots = append(roots, d.WAL)
	}
	for _, root := range roots {
		old, err := asideIn(root)
		if err != nil {
			return err
		}
		for i, dir := range old {
			free, err := disk.Free(root)
			if err != nil {
				return err
			}
			if len(old)-i > keepAside || free < vfs.SizeOfFiles(old[len(old)-1], nil) {
				errs = append(errs, os.RemoveAll(dir))
			}
		}
	}
	return errors.Join(errs...)
}

// MakeRoom deletes old data, oldest first, while the disk has no room for the log and for a defragmentation of a database of the given size. Old
// data means the directories that were set aside, and damaged databases. MakeRoom first calls mayDelete, which must show that the
// cluster runs with this member. It reports whether old data is left.
func MakeRoom(o Options, databaseBytes int64, mayDelete func() bool) (left bool, err error) {
	d := NewDir(o.Config)
	old, err := asideIn(d.Root)
	inWAL, inWALErr := asideIn(d.WAL)
	damaged, damagedErr := vfs.Find(d.Snap, damagedPrefix+"*")
	damaged = slices.DeleteFunc(damaged, func(path string) bool {
		_, err := time.Parse(damagedPrefix+asideTime, filepath.Base(path))
		return err != nil
	})
	if err := errors.Join(err, inWALErr, damagedErr); err != nil {
		return true, err
	}
	for _, path := range slices.Concat(old, inWAL, damaged) {
		free, err := o.Disk.Free(filepath.Dir(path))
		if err != nil || free >= databaseBytes+reserve.BesideOldData || !mayDelete() {
			left = true
			continue
		}
		if err := os.RemoveAll(path); err != nil {
			return true, err
		}
		o.Logger.Warn("deleted old data, because the disk is nearly full", zap.String("path", path), zap.Int64("free-bytes-before", free))
	}
	return left, nil
}

// asideIn returns the paths of the data that was set aside in a directory, oldest first.
func asideIn(root string) (paths []string, err error) {
	entries, err := os.ReadDir(root)
	for _, e := range entries {
		if e.IsDir() && isAside(e.Name()) {
			paths = append(paths, filepath.Join(root, e.Name()))
		}
	}
	return paths, err
}

// checkNothingAside returns an error if this machine has set data aside. It did so to join its cluster again. If no such cluster exists, this data
// may be all that is left of it, and a new cluster would hide the loss.
func (d Dir) checkNothingAside() error {
	old, err := asideIn(d.Root)
	if err != nil || len(old) == 0 {
		return err
	}
	return fmt.Errorf("%s has data of an earlier cluster, so this machine bootstraps no new one. "+
		"Start the members of that cluster. If there are none, restore the snapshot file snap/db in this directory "+
		"with `upkeepctl snapshot restore --skip-hash-check`, or delete all directories %s-*",
		old[len(old)-1], asidePrefix)
}

// isAside reports whether SetAside has given a directory its name. An operator may have others, such as member.old.
func isAside(name string) bool {
	_, err := time.Parse(asidePrefix+"-"+asideTime, name)
	return err == nil
}
