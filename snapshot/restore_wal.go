package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// This file is for a WAL outside the member directory. One rename cannot publish both, so the WAL goes first. A claim
// lets the next restore recognize this WAL if a crash comes between the two.

func (p *RestorePlan) publishLog() error {
	absolute, err := filepath.Abs(p.options.WALDir)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(absolute); err == nil && (!p.walExists || !p.walEmpty()) {
		return p.walInUse() // another process has created a log after Plan
	}
	claim := filepath.Join(p.stage, claimName)
	if err := vfs.WriteFile(p.files, claim+partSuffix, claim, []byte(absolute)); err != nil {
		return err
	}
	if !p.walExists {
		return vfs.RenameDurably(p.files, p.stagedWAL, absolute)
	}
	segments, err := vfs.Find(p.stagedWAL, "*"+segmentSuffix)
	if err == nil && len(segments) != 1 {
		err = fmt.Errorf("another restore uses wal-dir %q", absolute)
	}
	if err != nil {
		return err
	}
	if err := vfs.RenameDurably(p.files, segments[0], filepath.Join(absolute, filepath.Base(segments[0]))); err != nil {
		return err
	}
	return os.RemoveAll(p.stagedWAL)
}

// removeLog removes the log that this restore, or an interrupted one, has moved to WALDir.
func (p *RestorePlan) removeLog() error {
	if !p.walExists {
		return os.RemoveAll(p.options.WALDir)
	}
	segments, err := vfs.Find(p.options.WALDir, "*"+segmentSuffix)
	for _, path := range segments {
		if datadir.IsSegment(path) {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

// claimed reports whether WALDir contains the log of an interrupted restore. This is the case if there is a claim for
// WALDir, and the restore has moved the log there, but has not yet moved the member directory. Otherwise, WALDir
// belongs to another process.
func (p *RestorePlan) claimed() bool {
	claim, err := os.ReadFile(filepath.Join(p.stage, claimName))
	if err != nil {
		return false
	}
	absolute, err := filepath.Abs(p.options.WALDir)
	if err != nil || string(claim) != absolute {
		return false
	}
	_, err = os.Lstat(filepath.Join(p.stage, memberName))
	return err == nil && !hasLog(absolute+partSuffix) && !hasLog(filepath.Join(absolute, stageName))
}

func hasLog(dir string) bool {
	segments, err := vfs.Find(dir, "*"+segmentSuffix)
	return err != nil || len(segments) > 0
}

// walEmpty reports whether WALDir, which exists, contains nothing except for the log of an interrupted restore.
func (p *RestorePlan) walEmpty() bool {
	entries, err := os.ReadDir(p.options.WALDir)
	if err != nil {
		return false
	}
	claimed := p.claimed()
	for _, e := range entries {
		path := filepath.Join(p.options.WALDir, e.Name())
		if path != p.stagedWAL && !isOfVolume(path) && !(claimed && datadir.IsSegment(path)) {
			return false
		}
	}
	return true
}

func (p *RestorePlan) walInUse() error { return fmt.Errorf("wal-dir %q exists", p.options.WALDir) }
