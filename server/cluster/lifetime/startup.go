package lifetime

import (
	"context"
	"errors"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/selfcheck"
	"github.com/upkeep-kv/upkeep/server/cluster/statefulset"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/usersfile"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Starter starts one member. All fields are required.
type Starter struct {
	boot.Options
	// Stopped calls do for a member that is not running. do can open the ports for peers. They are closed when it returns.
	Stopped func(o boot.Options, do func(boot.Options, boot.Listen) error) error
	// Repository opens the backups at a location.
	Repository func(location string) (*backup.Repository, error)
	// Open starts the member from its data directory. After an error, it may be called again.
	Open func(context.Context, Attempt) error

	set      *statefulset.Set // set by startJoined
	replaced error            // set by rebuildStopped
	hasFlag  bool             // set by decideForcing
}

// Attempt contains the decisions for one call of Starter.Open.
type Attempt struct {
	Config   *config.Config
	Damage   error            // the reason why an earlier attempt could not use the database, or nil
	Replaced error            // why this start has fetched another member's database, or nil
	Set      *statefulset.Set // nil without --join-statefulset
	// HasFlag means that the member has --force-new-cluster. Config.ForceNewCluster says whether this start forces.
	HasFlag bool
}

// Run returns nil as soon as a call of Open has succeeded.
func (s *Starter) Run(ctx context.Context) error {
	err := s.start(ctx)
	// A removal that only a peer reports is not final, because that peer may belong to a forced cluster.
	if removed := new(boot.RemovedError); errors.As(err, &removed) && !removed.Reported {
		return retiredError{err}
	}
	return err
}

// ErrRetired matches the errors of a start whose data directory records that the member has left its cluster. Every
// start with this directory fails in the same way.
var ErrRetired = errors.New("the member no longer belongs to its cluster")

// retiredError matches ErrRetired, and keeps the text of its cause.
type retiredError struct{ error }

func (e retiredError) Unwrap() []error { return []error{e.error, ErrRetired} }

func (s *Starter) start(ctx context.Context) error {
	cfg := s.Config
	if err := checkMisplaced(cfg, s.Logger); err != nil {
		return err
	}
	if err := boot.AdoptRestoredLog(ctx, s.Options); err != nil {
		return err
	}
	warnOfLoneWAL(cfg, s.Logger)
	// A member with data starts despite a mistake in the file, if authentication is enabled; see usersfile.Keeper.
	// Otherwise, one mistake that nobody has noticed could stop all members later.
	if started, _ := boot.NewDir(cfg).Started(); cfg.UsersFile != "" && !started { // the start reports an error of the directory
		if _, err := usersfile.Read(cfg.UsersFile); err != nil {
			return err
		}
	}
	if !cfg.ForceNewCluster {
		if err := boot.ForgetFlag(s.Options); err != nil {
			return err
		}
	}
	if cfg.Joins() {
		return s.startJoined(ctx)
	}
	if err := s.checkStaticFounder(ctx); err != nil {
		return err
	}
	if cfg.ForceNewCluster {
		s.Config = new(*cfg)
		if err := s.decideForcing(ctx); err != nil {
			return err
		}
	}
	err := s.startFromDirectory(ctx)
	if boot.IsLogLost(err) && !s.Config.ForceNewCluster {
		return s.replaceLog(ctx, err)
	}
	return err
}

// startFromDirectory starts the member from its data directory. If the database is damaged, it is replaced first.
func (s *Starter) startFromDirectory(ctx context.Context) error {
	cfg, dir := s.Config, boot.NewDir(s.Config)
	note, err := dir.ReadNote()
	if err != nil {
		return err
	}
	if dir.HasGivenUp() && (note == nil || note.Readmit == 0) {
		if err := s.replaceGivenUp(ctx, note); err != nil {
			return err
		}
		return s.startFromFiles(ctx)
	}
	if note != nil && note.Reason != "" && (note.Automatic || cfg.RebuildFromPeers) {
		err := s.rebuildStopped(ctx, *note)
		if err == nil {
			return s.open(ctx, nil)
		}
		if note.Automatic || !errors.Is(err, boot.ErrAlone) {
			return err
		}
		// There is no other member to copy the database from, so ignore --rebuild-from-peers.
	} else if note != nil && note.Readmit != 0 {
		// This member has lost its log, so do not start it. Otherwise, only the other members could stop it again, and they may be down.
		return &selfcheck.LostLogError{Reason: note.Reason}
	}
	return s.startFromFiles(ctx)
}

// startFromFiles is the part of startFromDirectory after the notes of the last run.
func (s *Starter) startFromFiles(ctx context.Context) error {
	cfg := s.Config
	err := s.open(ctx, nil)
	damage := new(boot.DamagedError)
	if !errors.As(err, &damage) {
		if err == nil && cfg.RebuildFromPeers && !cfg.Joins() {
			s.Logger.Info("--rebuild-from-peers: the database can be used, and is; `upkeepctl maintenance rebuild` replaces one that can")
		}
		return err
	}
	// The database is damaged. Start again and tell package boot about the damage, so that it rebuilds the database from the log. This
	// works only if the cluster has no other members.
	err = s.open(ctx, damage.Reason)
	if !cfg.RebuildFromPeers || !errors.As(err, &damage) {
		return err
	}
	if err := s.rebuildStopped(ctx, boot.Note{Reason: damage.Reason.Error()}); err != nil {
		return err
	}
	return s.open(ctx, nil)
}

func (s *Starter) open(ctx context.Context, damage error) error {
	return s.Open(ctx, Attempt{Config: s.Config, Damage: damage, Replaced: s.replaced, Set: s.set, HasFlag: s.hasFlag})
}

// rebuildStopped replaces the database of this member with that of another member. This member must not be running.
func (s *Starter) rebuildStopped(ctx context.Context, note boot.Note) error {
	if !note.Automatic && note.Readmit == 0 {
		s.replaced = errors.New(note.Reason)
	}
	if note.Readmit != 0 {
		err := s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) (err error) {
			note, err = boot.Readmit(ctx, o, note, listen)
			return err
		})
		if err != nil {
			return err
		}
	}
	return s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) error { return boot.Rebuild(ctx, o, note, listen) })
}
