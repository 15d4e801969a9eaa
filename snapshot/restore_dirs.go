package snapshot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/datadir"
)

// planDirectories checks that the data directory and the log directory are free, except for the remains of an
// interrupted restore, or of a start that has never had data.
func (p *RestorePlan) planDirectories() error {
	o := &p.options
	o.DataDir, o.WALDir = filepath.Clean(o.DataDir), filepath.Clean(o.WALDir)
	p.stage = filepath.Join(o.DataDir, stageName)
	member := filepath.Join(o.DataDir, memberName)
	if inside, err := filepath.Rel(member, o.WALDir); err == nil && inside != "." && filepath.IsLocal(inside) {
		p.walInside = true
		p.stagedWAL = filepath.Join(p.stage, memberName, inside)
	} else if _, err := os.Lstat(o.WALDir); errors.Is(err, fs.ErrNotExist) {
		p.stagedWAL = o.WALDir + partSuffix
	} else {
		p.walExists = true
		p.stagedWAL = filepath.Join(o.WALDir, stageName)
		if o.WALDir == o.DataDir || !p.walEmpty() {
			return p.walInUse()
		}
	}
	entries, err := os.ReadDir(o.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		p.madeDataDir = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("data-dir %q not empty or could not be read: %w", o.DataDir, err)
	}
	for _, e := range entries {
		switch path := filepath.Join(o.DataDir, e.Name()); path {
		case p.stage, p.stagedWAL, o.WALDir, filepath.Join(o.DataDir, AssemblyName):
		case member:
			if !datadir.IsUnstarted(member) {
				return p.inUse(memberName)
			}
			if err := p.checkStopped(); err != nil {
				return err
			}
			p.foundUnstarted = true
		default:
			if !isOfVolume(path) {
				return p.inUse(e.Name())
			}
		}
	}
	return nil
}

// checkStopped returns an error if a machine still waits for a cluster with these directories. It has locked that of
// its WAL.
func (p *RestorePlan) checkStopped() error {
	for _, dir := range []string{p.options.WALDir, filepath.Join(p.options.DataDir, memberName, "wal")} {
		lock, err := backend.LockDir(dir) // any other error means that the directory is missing, or recurs later
		if errors.Is(err, backend.ErrLocked) {
			return fmt.Errorf("data-dir %q is in use: %w; stop the member first", p.options.DataDir, err)
		}
		if err == nil {
			lock.Close()
		}
	}
	return nil
}

func (p *RestorePlan) inUse(name string) error {
	return fmt.Errorf("data-dir %q not empty or could not be read: it contains %s", p.options.DataDir, name)
}

// ofVolume are directories that file systems and storage systems create in the root of a volume.
var ofVolume = []string{"lost+found", ".snapshot", ".snapshots", ".zfs"}

// isOfVolume reports whether a file in the root of a volume can be ignored, because it is one of ofVolume or an empty
// directory.
func isOfVolume(path string) bool {
	if slices.Contains(ofVolume, filepath.Base(path)) {
		return true
	}
	entries, err := os.ReadDir(path)
	return err == nil && len(entries) == 0
}

// LockRestore creates the directory dir if it is missing, and locks it until the lock is closed or the process ends. It
// returns an error if another restore into dataDir has locked dir.
func LockRestore(dir, dataDir string) (io.Closer, error) {
	for {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, err
		}
		lock, err := backend.LockDir(dir)
		if err == nil {
			// On Windows, the directory may have been removed just before it was locked.
			if _, err = os.Stat(dir); err == nil {
				return lock, nil
			}
			lock.Close()
		}
		switch {
		case errors.Is(err, fs.ErrNotExist): // a restore that failed has just removed the directory
		case errors.Is(err, backend.ErrLocked):
			return nil, fmt.Errorf("another restore into data-dir %q is in progress: %w", dataDir, err)
		default:
			return nil, err
		}
	}
}
