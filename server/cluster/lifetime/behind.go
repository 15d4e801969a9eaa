package lifetime

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/snapshot/source"
)

// A member does not serve less than its backups prove that it had. backup.Repository.Exceeds decides whether they do,
// and this file has the consequences:
//
//	the start                          the backups have more         they cannot be read
//	founds a cluster of one            fails                         waits
//	founds with --initial-cluster      waits for a running cluster   waits, too
//	founds with --join                 waits for a running cluster   waits, too
//	continues as the only member       fails                         continues
//	continues with other members       fails, unless one serves      continues
//
// One of several members may only lag. So it decides after it has caught up with a quorum; see [OldCluster].

const (
	// repositoryRetry is the time between two attempts to read the repository before a bootstrap.
	repositoryRetry = 5 * time.Second
	// repositoryPatience is how long a member with data waits for its repository.
	repositoryPatience = 3 * time.Second
)

// checkStaticFounder blocks until a member without --join may bootstrap a cluster, or returns an error. Beside backups,
// it has probably lost its volume, and would tell clients that their keys do not exist.
func (s *Starter) checkStaticFounder(ctx context.Context) error {
	to := s.Config.Upkeep.BackupTo
	if to == "" || s.Config.MayStartEmpty || !boot.WouldFound(ctx, s.Config) {
		return nil
	}
	repository, err := s.Repository(to)
	if err != nil {
		return fmt.Errorf("--upkeep-backup-to: %w", err)
	}
	alone := len(s.Config.InitialCluster) == 1
	for {
		_, behind, reason := repository.Exceeds(ctx, backup.Holdings{})
		switch {
		case reason != nil:
			reason = errUnchecked(to, reason)
		case !behind:
			return nil
		default:
			reason = fmt.Errorf("this member has no data in %s, but --upkeep-backup-to %s has backups of an earlier "+
				"cluster. Mount the member's volume. If it is lost, add the member to its cluster again or, if the "+
				"others have lost theirs too, run %s on each, with the flags for the member. A new cluster needs a "+
				"location of its own", s.Config.DataDir, to, cmdline.Ctl("restore --from", to))
		}
		if alone && behind {
			return reason
		}
		if !alone {
			if found, err := s.findCluster(ctx); found || err != nil {
				return err
			}
		}
		s.Logger.Warn("this member has no data, and does not bootstrap a cluster yet", zap.Error(reason))
		if err := routine.Sleep(ctx, repositoryRetry); err != nil {
			return err
		}
	}
}

// findCluster reports whether this founder would get its data from the others.
func (s *Starter) findCluster(ctx context.Context) (found bool, err error) {
	err = s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) (err error) {
		found, err = boot.FindCluster(ctx, o, listen)
		return err
	})
	return found, err
}

// checkJoinedFounder returns an error if a member with --join must not bootstrap a cluster, because this would hide
// that the backups must be restored.
//
// Another source in --found-from takes their place, unless they are ahead of it by a whole bump. The flag may then
// remain from an earlier founding. Whether the file belongs to their history is left to the first backup.
func (s *Starter) checkJoinedFounder(ctx context.Context) error {
	to, from := s.Config.Upkeep.BackupTo, s.Config.FoundFrom
	if to == "" {
		return nil
	}
	repository, err := s.Repository(to)
	if err != nil {
		return fmt.Errorf("--upkeep-backup-to: %w", err)
	}
	if s.foundsFrom(repository) {
		return nil
	}
	newest, behind, err := repository.Exceeds(ctx, backup.Holdings{})
	switch {
	case err != nil:
		return errUnchecked(to, err)
	case !behind:
		return nil
	case source.KindOf(from) == source.Repository:
		return fmt.Errorf("--upkeep-backup-to %s has backups of an earlier cluster. To continue with its data, set "+
			"--found-from %[1]s on all machines. A new cluster needs a location of its own", to)
	}
	file := backup.Holdings{Bump: s.Config.BumpRevision}
	if file.Revision, err = s.sourceRevision(ctx); err != nil {
		return fmt.Errorf("--found-from %s: %w", from, err)
	}
	if !file.Lacks(newest) {
		return nil
	}
	return fmt.Errorf("--upkeep-backup-to %s has backups of an earlier cluster up to revision %d, but --found-from %s "+
		"ends at revision %d. To continue with the backups, set --found-from %[1]s on all machines. To return to the "+
		"snapshot, set --recovery-bump-revision to more than %[5]d",
		to, newest, from, file.Revision, newest-file.Revision)
}

func errUnchecked(location string, cause error) error {
	return fmt.Errorf("cannot check whether --upkeep-backup-to %s has backups of an earlier cluster; to continue "+
		"without this check, remove the flag until the cluster runs: %w", location, cause)
}

// CheckOldCopy returns an error if the only member in a database has backed up more than its files hold. It must be
// called before the member adds to its log. Restored and forced members pass, because they leave their branch.
func CheckOldCopy(
	ctx context.Context, o *boot.Opened, a Attempt, repository *backup.Repository, h backup.Holdings, log *zap.Logger,
) error {
	if o.Config.ForceNewCluster || hasPendingMembers(o) {
		return nil
	}
	newest, behind, err := exceedsSoon(ctx, repository, h)
	if err != nil {
		warnUnchecked(log, repository, err)
		return ctx.Err()
	}
	if !behind {
		return nil
	}
	force := "start once with --force-new-cluster"
	if a.HasFlag {
		force = lineage.AskAgain
	}
	return fmt.Errorf("the data in %s is an old copy: it has revision %d, but this member has backed up revision %d "+
		"in %s. Mount the current volume, or move the data away and run %s with the flags for the member. To "+
		"continue with the old data, %s", o.Config.DataDir, h.Revision, newest, repository.Location(),
		cmdline.Ctl("restore --from", repository.Location()), force)
}

func warnUnchecked(log *zap.Logger, repository *backup.Repository, cause error) {
	log.Warn("started without checking that the backups have no later revision than this member",
		zap.String("location", repository.Location()), zap.Error(cause))
}

// hasPendingMembers reports whether the log changes the members after the database. Members that it adds may have
// continued without this one.
func hasPendingMembers(o *boot.Opened) bool {
	applied, _ := o.Backend.Durable()
	return slices.ContainsFunc(o.Recovered.Entries, func(e *raftpb.Entry) bool {
		return e.GetIndex() > applied && raftnode.ChangesMembership(e)
	})
}

// exceedsSoon is like Repository.Exceeds, but gives up after repositoryPatience. A call to a network file system cannot
// be interrupted, so the goroutine may outlive the caller.
func exceedsSoon(ctx context.Context, r *backup.Repository, h backup.Holdings) (int64, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, repositoryPatience)
	defer cancel()
	var (
		newest int64
		behind bool
		err    error
	)
	done := make(chan struct{})
	go func() {
		defer close(done)
		newest, behind, err = r.Exceeds(ctx, h)
	}()
	if late := routine.Await(ctx, done); late != nil {
		return 0, false, late
	}
	return newest, behind, err
}
