package local

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

const (
	// tempPattern matches the names of the temporary directories. Each directory contains a lock file, which is locked while the directory
	// is in use.
	tempPattern = "upkeep-local-*"
	tempLock    = "lock"
	// An unlocked directory is deleted only if it is older than tempAge. A newer one may belong to a program that has not locked it yet.
	tempAge = time.Minute
)

// tempDir creates a temporary directory for the data of a cluster. remove deletes it. tempDir also deletes the
// directories of programs that were killed.
func tempDir() (dir string, remove func() error, err error) { return tempDirIn(os.TempDir()) }

func tempDirIn(parent string) (dir string, remove func() error, err error) {
	removeAbandoned(parent)
	if dir, err = os.MkdirTemp(parent, tempPattern); err != nil {
		return "", nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	return dir, func() error { return errors.Join(lock.Close(), os.RemoveAll(dir)) }, nil
}

// memoryDir is a file system in memory on Linux. It is used only if it has at least memoryBytes of free space. In containers, its size is
// often only 64 MB.
const (
	memoryDir   = "/dev/shm"
	memoryBytes = 4 << 30
)

// virtualTempDir creates the temporary directory for a cluster in virtual time. It prefers memoryDir, because the data is small and members
// start faster in memory than on a disk. If TMPDIR is set, the directory is created there.
func virtualTempDir() (dir string, remove func() error, err error) {
	if runtime.GOOS == "linux" && os.Getenv("TMPDIR") == "" {
		if free, err := vfs.FreeBytes(memoryDir); err == nil && free >= memoryBytes {
			if dir, remove, err := tempDirIn(memoryDir); err == nil {
				return dir, remove, nil
			}
		}
	}
	return tempDir()
}

func lockDir(dir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(dir, tempLock), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := vfs.LockFile(file, true); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// removeAbandoned deletes the temporary directories that no program uses. It ignores errors, because these directories do no harm.
func removeAbandoned(parent string) {
	dirs, _ := vfs.Find(parent, tempPattern)
	for _, dir := range dirs {
		info, err := os.Stat(filepath.Join(dir, tempLock))
		if err != nil || time.Since(info.ModTime()) < tempAge {
			continue
		}
		if lock, err := lockDir(dir); err == nil {
			lock.Close()
			_ = os.RemoveAll(dir)
		}
	}
}
