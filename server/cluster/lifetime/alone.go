package lifetime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
)

// repositoryRetry is the time between two attempts to read the repository before a bootstrap.
const repositoryRetry = 5 * time.Second

// checkLostVolume returns an error if a member without --join would bootstrap a cluster by itself, although its
// repository has backups. It has then probably lost its volume, and would tell clients that their keys do not exist.
// It blocks while the repository cannot be read.
func (s *Starter) checkLostVolume(ctx context.Context) error {
	if s.Config.MayStartEmpty {
		return nil
	}
	to := s.Config.Upkeep.BackupTo
	for to != "" && foundsAlone(s.Config) {
		repository, err := s.Repository(to)
		if err != nil {
			return fmt.Errorf("--upkeep-backup-to: %w", err)
		}
		found, err := repository.List(ctx)
		switch {
		case err != nil:
		case len(found.Backups)+len(found.Unreadable) == 0:
			return nil
		default:
			return fmt.Errorf("this member has no data in %s, but --upkeep-backup-to %s has backups of an earlier "+
				"cluster. Mount the member's volume. If it is lost, add the member to its cluster again or, if no "+
				"other member has data, run %s with the flags for the member. A new cluster needs a location of its "+
				"own", s.Config.DataDir, to, cmdline.Ctl("restore --from", to))
		}
		s.Logger.Warn("this member has no data, and waits until it can check whether --upkeep-backup-to has backups "+
			"of an earlier cluster; to start empty, remove the flag", zap.String("location", to), zap.Error(err))
		if err := routine.Sleep(ctx, repositoryRetry); err != nil {
			return err
		}
	}
	return nil
}

// foundsAlone reports whether a member is about to bootstrap a cluster by itself. One of several founders may only be
// late, or get its data from the others.
func foundsAlone(cfg *config.Config) bool {
	dir := boot.NewDir(cfg)
	started, err := dir.Started() // the start reports an error of the directory
	_, noDB := os.Stat(dir.DB)
	return !started && err == nil && errors.Is(noDB, os.ErrNotExist) &&
		cfg.InitialClusterState != config.ClusterExisting && len(cfg.InitialCluster) == 1
}
