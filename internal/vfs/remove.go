package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Freeing gigabytes at once keeps the journal of the file system and the disk busy. Syncs of a log
// on the same disk have to wait meanwhile: in a measurement, 60 ms for 800 MiB. Shrink therefore
// frees the space in steps of shrinkBytes. After each step, it pauses for shrinkPause. Steps of 8 MiB
// still double the duration of one sync in ten.
const (
	shrinkBytes = 2 << 20
	shrinkPause = 10 * time.Millisecond
)

// Shrink truncates an unlinked file in steps of shrinkBytes and calls the function pause after each
// step. It leaves the file alone if it may be open elsewhere: a program that copies it would succeed with only a part.
// So the caller must first close its other descriptors and memory maps of the file.
func Shrink(f *os.File, pause func(time.Duration)) error { return ShrinkUntil(nil, f, pause) }

// ShrinkUntil is like Shrink, but returns once hurry is closed. Closing the file then frees the rest at once.
func ShrinkUntil(hurry <-chan struct{}, f *os.File, pause func(time.Duration)) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	for size := info.Size(); size > shrinkBytes && isSoleUser(f); {
		select {
		case <-hurry:
			return nil
		default:
		}
		size -= shrinkBytes
		// The sync makes the file system free the space now. Otherwise it would free all of it at once later.
		if err := errors.Join(f.Truncate(size), f.Sync()); err != nil {
			return err
		}
		pause(shrinkPause)
	}
	return nil
}

// Unlink removes the name of a file that may be large. If there is no error, the caller must call
// the returned function shrink, which makes the removal durable and frees the disk space in small steps; see Shrink.
// It shortens only a regular file that has no other name and no reader.
func Unlink(fsys FS, name string) (shrink func(pause func(time.Duration)) error, err error) {
	nothing := func(func(time.Duration)) error { return nil }
	if _, real := fsys.(OS); !real {
		return nothing, fsys.Remove(name)
	}
	if info, err := os.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return nothing, os.Remove(name)
	}
	f, openErr := OpenShared(name, os.O_WRONLY, 0)
	if err := os.Remove(name); err != nil || openErr != nil {
		if openErr == nil {
			err = errors.Join(err, f.Close())
		}
		return nothing, err
	}
	return func(pause func(time.Duration)) error {
		// Until the directory is synced, a power failure can bring the name back. It must then belong to the complete file.
		err := fsys.SyncDir(filepath.Dir(name))
		nameless := false
		if err == nil {
			nameless, err = Unlinked(f)
		}
		if nameless {
			err = Shrink(f, pause)
		}
		return errors.Join(err, f.Close())
	}, nil
}

// RemoveGradually removes a file that may be large. It removes the name at once, and then frees
// the disk space in small steps; see Shrink.
func RemoveGradually(fsys FS, name string) error {
	shrink, err := Unlink(fsys, name)
	return errors.Join(err, shrink(time.Sleep))
}

// RemoveAllGradually removes a directory of the real file system that may contain large files.
func RemoveAllGradually(dir string) error { return RemoveAllWithPauses(dir, time.Sleep) }

// RemoveAllWithPauses is like RemoveAllGradually, but calls pause after each step instead of sleeping.
func RemoveAllWithPauses(dir string, pause func(time.Duration)) error {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		shrink, err := Unlink(OS{}, path)
		return errors.Join(err, shrink(pause))
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, os.RemoveAll(dir))
}
