package lifetime

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/statefulset"
	"github.com/upkeep-kv/upkeep/server/config"
)

// startJoined starts a member with --join. If the machine has no data, it first founds or joins a cluster, which may take any time. If the
// cluster has removed the member, or the member has lost its log, its data is set aside, and the machine joins anew.
func (s *Starter) startJoined(ctx context.Context) error {
	cfg := new(*s.Config)
	s.Config = cfg
	cfg.RebuildFromPeers = true
	cfg.KeepMachines()
	if cfg.JoinStatefulSet != "" {
		set, stop, err := statefulset.ListMachines(ctx, cfg, s.Dial, s.Logger)
		if err != nil {
			return err
		}
		defer stop() // the running member takes over
		s.set = set
	}
	if machines, err := cfg.Machines(); err == nil {
		for _, m := range machines {
			cfg.InitialCluster = append(cfg.InitialCluster, config.InitialMember{
				Name: config.MachineName(m, machines), PeerURLs: []string{cfg.PeerScheme() + "://" + m},
			})
		}
	} else if s.set == nil { // a member with data starts, because its log contains the addresses of the others
		s.Logger.Warn("until --join is corrected, this member knows only the members in its data", zap.Error(err))
	}
	if err := s.decideForcing(ctx); err != nil {
		return err
	}
	for {
		if err := s.becomeMember(ctx); err != nil {
			return err
		}
		failure := s.startFromDirectory(ctx)
		if err := s.giveUpData(ctx, failure); err != nil || failure == nil {
			return err
		}
	}
}

// giveUpData is called with the result of a start. If the member can never start with its data, giveUpData sets the data aside and returns nil.
// Otherwise it returns the error for the operator.
func (s *Starter) giveUpData(ctx context.Context, failure error) error {
	cfg, removed := s.Config, new(boot.RemovedError)
	switch {
	case cfg.ForceNewCluster: // according to the operator, there is no cluster to join
		return failure
	case boot.IsLogLost(failure):
		return s.setAsideForMajority(ctx, failure)
	case !errors.As(failure, &removed):
		return failure
	case removed.Left && StaysOut(cfg):
		return errHasLeft(cfg)
	case removed.Reported:
		return s.setAsideForMajority(ctx, errors.New(removed.Reason()))
	}
	return boot.SetAside(s.Options, removed.Reason())
}

// setAsideForMajority sets the data aside as soon as a majority of the cluster runs without it.
func (s *Starter) setAsideForMajority(ctx context.Context, cause error) error {
	err := s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) error { return boot.AwaitMajority(ctx, o, listen, cause) })
	if err != nil {
		return err
	}
	return boot.SetAside(s.Options, cause.Error())
}

// StaysOut reports whether a machine with --join does not join again after an operator has removed it. A pod is in service for as long as its
// StatefulSet has it.
func StaysOut(cfg *config.Config) bool { return cfg.Joins() && cfg.JoinStatefulSet == "" }

// becomeMember returns once the data directory has the log of a member that may start.
func (s *Starter) becomeMember(ctx context.Context) error {
	cfg, dir := s.Config, boot.NewDir(s.Config)
	note, err := dir.ReadNote()
	switch {
	case err != nil || note == nil || !note.Rejoin && !note.Left && note.Readmit == 0:
	case note.Left && StaysOut(cfg):
		err = errHasLeft(cfg)
	case note.Readmit != 0:
		err = s.setAsideForMajority(ctx, errors.New(note.Reason))
	default:
		err = boot.SetAside(s.Options, note.Reason)
	}
	if err != nil {
		return err
	}
	started, err := dir.Started()
	switch {
	case err != nil || started && cfg.JoinStatefulSet != "": // see OpenLineage for the volumes of another StatefulSet
		return err
	case started && cfg.ForceNewCluster: // it is a cluster of its own at any place
		return nil
	case started:
		return s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) error { return boot.CheckPlace(ctx, o, listen) })
	}
	err = s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) error {
		return s.foundOrJoin(ctx, o, listen)
	})
	if boot.IsLogLost(err) {
		if err = s.setAsideForMajority(ctx, err); err == nil {
			return s.becomeMember(ctx)
		}
	}
	return err
}

func errHasLeft(cfg *config.Config) error {
	dir := boot.NewDir(cfg)
	return retiredError{fmt.Errorf("this machine has left its cluster on purpose, and does not join again by itself: "+
		"to let it join as a new member, delete %s. %s", dir.Data(), dir.Salvage())}
}

// roomInterval is the interval at which a member with old data checks the free space of its disk.
const roomInterval = 5 * time.Second

// MakeRoom deletes data that was set aside when the running member needs its space, until ctx ends. isInCluster must
// show that the cluster runs with this member.
func MakeRoom(ctx context.Context, o boot.Options, database *backend.Backend, isInCluster func() bool) {
	left, origin := true, database.Origin()
	for routine.Sleep(ctx, roomInterval) == nil {
		if !left && database.Origin() == origin { // only a replacement of the database sets further data aside
			continue
		}
		origin = database.Origin()
		var err error
		if left, err = boot.MakeRoom(o, database.Sizes().File, isInCluster); err != nil {
			o.Logger.Warn("cannot delete old data that was set aside", zap.Error(err))
			left = false
		}
	}
}
