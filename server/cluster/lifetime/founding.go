package lifetime

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// foundOrJoin writes the log of a machine that has no data.
func (s *Starter) foundOrJoin(ctx context.Context, o boot.Options, listen boot.Listen) error {
	err := boot.Join(ctx, o, listen, s.mayFound)
	if chosen := new(boot.RestoreError); errors.As(err, &chosen) {
		if err = s.restore(ctx, o, chosen.Self); err != nil {
			return fmt.Errorf("--found-from %s: %w", s.Config.FoundFrom, err)
		}
	}
	return err
}

// mayFound returns an error while the permissions of --found-from keep this process from reading it, or if the backups
// forbid a new cluster.
func (s *Starter) mayFound(ctx context.Context) error {
	if file, err := os.Open(s.Config.FoundFrom); err == nil {
		file.Close()
	} else if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("--found-from: %w. A saved snapshot is readable only by its owner: give user %d access, for example with chmod a+r",
			err, os.Getuid())
	}
	return s.checkJoinedFounder(ctx)
}

// foundsFromFile reports whether --found-from is a snapshot file.
func (s *Starter) foundsFromFile() bool {
	info, err := os.Stat(s.Config.FoundFrom)
	return err == nil && !info.IsDir()
}

// foundsFrom reports whether --found-from is this repository.
func (s *Starter) foundsFrom(repository *backup.Repository) bool {
	source, err := s.Repository(s.Config.FoundFrom)
	return err == nil && strings.TrimRight(source.Location(), "/") == strings.TrimRight(repository.Location(), "/")
}

// restoreScratch is the directory, inside the data directory, into which --found-from is restored. A restore needs an empty directory, and the
// data directory may contain data that was set aside.
const restoreScratch = "found-from.part"

// restore makes this machine the only member of a cluster with the data in --found-from. If it is interrupted, the machine still has no data.
// The exception is a log in --wal-dir, which is complete a moment before the database: the next start then refuses this log.
func (s *Starter) restore(ctx context.Context, o boot.Options, self config.Member) error {
	scratch := filepath.Join(s.Config.DataDir, restoreScratch)
	if err := os.RemoveAll(scratch); err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	o.Logger.Info("no machine has data, so this one restores --found-from", zap.String("from", s.Config.FoundFrom))
	own := boot.NewDir(s.Config).MemberPath()
	staged := filepath.Join(scratch, filepath.Base(own))
	result, err := s.restoreInto(ctx, snapshot.RestoreOptions{
		DataDir: scratch, WALDir: stagedPath(s.Config.WALDir, own, staged),
		Name: self.Name, InitialAdvertisePeerURLs: self.PeerURLs, Logger: o.Logger,
		InitialCluster: config.FormatInitialCluster([]config.Member{self}),
		// The members of the earlier cluster may have had the same URLs. If one of them returns, it must not count as a member of this one.
		InitialClusterToken: rand.Text(),
		// Clients of the earlier cluster may have seen later revisions. If these were used again, their watches would miss changes.
		BumpRevision: s.Config.BumpRevision, MarkCompacted: s.Config.BumpRevision > 0,
		BumpAt: time.Now(),
	})
	if err != nil {
		return err
	}
	if err := boot.NewDir(s.Config).RemoveUnstarted(); err != nil {
		return err
	}
	if err := vfs.RenameDurably(o.Disk.Files(), staged, own); err != nil {
		return err
	}
	o.Logger.Info("founded a cluster with the restored data; the other machines join it", zap.Int64("revision", result.Revision))
	return nil
}

// stagedPath returns the place at which to create path, if the directory staged is later renamed to final.
func stagedPath(path, final, staged string) string {
	resolved := func(path string) string {
		path, _ = filepath.Abs(path) // without a working directory, the restore fails anyway
		if target, err := filepath.EvalSymlinks(path); err == nil {
			return target
		}
		return path
	}
	inside, err := filepath.Rel(resolved(final), resolved(path))
	if path != "" && err == nil && filepath.IsLocal(inside) {
		return filepath.Join(staged, inside)
	}
	return path
}

// remainingBump returns the part of a large bump that a restored database does not have yet. Like checkFileAgainst, it
// counts from the revision of the data. Both bumps together would put the cluster years ahead of the clock, on which
// later restores rely.
func remainingBump(ctx context.Context, path string, bump uint64) (uint64, error) {
	if bump <= snapshot.DefaultBump {
		return bump, nil
	}
	data, err := snapshot.DataRevision(ctx, path)
	if err != nil {
		return 0, err
	}
	file, err := snapshot.Status(ctx, path, snapshot.FileOptions{})
	if err != nil {
		return 0, err
	}
	if has := uint64(max(0, file.Revision-data)); has < bump {
		return bump - has, nil
	}
	return snapshot.DefaultBump, nil
}

// restoreInto restores a snapshot file, the database that another restore has written, or a backup in a repository.
func (s *Starter) restoreInto(ctx context.Context, options snapshot.RestoreOptions) (snapshot.RestoreResult, error) {
	if s.foundsFromFile() {
		if s.Config.FoundFromBackup != "" {
			return snapshot.RestoreResult{}, errors.New("a file is not a repository; remove --found-from-backup")
		}
		options.SnapshotPath = s.Config.FoundFrom
		result, err := snapshot.Restore(ctx, options)
		if !errors.Is(err, snapshot.ErrMissingHash) {
			return result, err
		}
		if err := snapshot.CheckRestored(ctx, options.SnapshotPath); err != nil {
			return result, err
		}
		if options.BumpRevision, err = remainingBump(ctx, options.SnapshotPath, options.BumpRevision); err != nil {
			return result, err
		}
		options.SkipHashCheck = true
		return snapshot.Restore(ctx, options)
	}
	repository, err := s.Repository(s.Config.FoundFrom)
	if err != nil {
		return snapshot.RestoreResult{}, err
	}
	target := backup.Target{Backup: s.Config.FoundFromBackup, Setting: "--found-from-backup"}
	plan, err := repository.PlanRestore(ctx, target)
	if err != nil {
		return snapshot.RestoreResult{}, err
	}
	options.Logger.Info("chose the backup to restore", zap.String("id", plan.Chain[len(plan.Chain)-1].ID),
		zap.Strings("notes", plan.Notes))
	return plan.Run(ctx, options)
}
