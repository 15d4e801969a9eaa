package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/internal/joining"
	"github.com/upkeep-kv/upkeep/server/listen"
)

// startJoined starts a member with --join. If the machine has no data, it first founds or joins a cluster, which may take any time. If the
// cluster has removed the member, or the member has lost its log, its data is set aside, and the machine joins anew.
func startJoined(ctx context.Context, cfg *config.Config, opts Options) (*Server, error) {
	own := *cfg
	own.RebuildFromPeers = true
	if cfg.JoinStatefulSet != "" {
		set, stop, err := followStatefulSet(ctx, &own, opts, cmp.Or(opts.Logger, zap.NewNop()))
		if err != nil {
			return nil, err
		}
		defer stop() // the running member takes over
		opts.statefulSet = set
	}
	if machines, err := own.Machines(); err == nil { // otherwise, the log contains the addresses of the other members
		for _, m := range machines {
			own.InitialCluster = append(own.InitialCluster, config.Member{
				Name: config.MachineName(m, machines), PeerURLs: []string{cfg.PeerScheme() + "://" + m},
			})
		}
	}
	if err := decideForcing(ctx, &own, &opts); err != nil {
		return nil, err
	}
	for {
		if err := becomeMember(ctx, &own, opts); err != nil {
			return nil, err
		}
		s, err := startFromDirectory(ctx, &own, opts)
		if err := giveUpData(ctx, &own, opts, err); err != nil || s != nil {
			return s, err
		}
	}
}

// giveUpData is called with the result of a start. If the member can never start with its data, giveUpData sets the data aside and returns nil.
// Otherwise it returns the error for the operator.
func giveUpData(ctx context.Context, cfg *config.Config, opts Options, failure error) error {
	removed := new(boot.RemovedError)
	switch {
	case cfg.ForceNewCluster: // according to the operator, there is no cluster to join
		return failure
	case boot.IsLogLost(failure):
		return setAsideForMajority(ctx, cfg, opts, failure)
	case !errors.As(failure, &removed):
		return failure
	case removed.Left && staysOut(cfg):
		return errHasLeft(cfg)
	case removed.Reported:
		return setAsideForMajority(ctx, cfg, opts, errors.New(removed.Reason()))
	}
	return boot.SetAside(bootOptions(cfg, opts, &listen.Certificates{}), removed.Reason())
}

// setAsideForMajority sets the data aside as soon as a majority of the cluster runs without it.
func setAsideForMajority(ctx context.Context, cfg *config.Config, opts Options, cause error) error {
	err := stopped(cfg, opts, func(o boot.Options, listen boot.Listen) error { return boot.AwaitMajority(ctx, o, listen, cause) })
	if err != nil {
		return err
	}
	return boot.SetAside(bootOptions(cfg, opts, &listen.Certificates{}), cause.Error())
}

// staysOut reports whether a machine with --join does not join again after an operator has removed it. A pod is in service for as long as its
// StatefulSet has it.
func staysOut(cfg *config.Config) bool { return cfg.Joins() && cfg.JoinStatefulSet == "" }

// becomeMember returns once the data directory has the log of a member that may start.
func becomeMember(ctx context.Context, cfg *config.Config, opts Options) error {
	dir := boot.NewDir(cfg)
	note, err := dir.ReadNote()
	switch {
	case err != nil || note == nil || !note.Rejoin && !note.Left && note.Readmit == 0:
	case cfg.ForceNewCluster: // this data is the best that is left
		err = os.Remove(dir.NotePath())
	case note.Left && staysOut(cfg):
		err = errHasLeft(cfg)
	case note.Readmit != 0:
		err = setAsideForMajority(ctx, cfg, opts, errors.New(note.Reason))
	default:
		err = boot.SetAside(bootOptions(cfg, opts, &listen.Certificates{}), note.Reason)
	}
	if err != nil {
		return err
	}
	started, err := dir.Started()
	switch {
	case err != nil || started && cfg.JoinStatefulSet != "": // see openLineage for the volumes of another StatefulSet
		return err
	case started:
		return stopped(cfg, opts, func(o boot.Options, listen boot.Listen) error { return boot.CheckPlace(ctx, o, listen) })
	}
	err = stopped(cfg, opts, func(o boot.Options, listen boot.Listen) error {
		return settings{cfg, opts.Clients}.foundOrJoin(ctx, o, listen)
	})
	if boot.IsLogLost(err) {
		if err = setAsideForMajority(ctx, cfg, opts, err); err == nil {
			return becomeMember(ctx, cfg, opts)
		}
	}
	return err
}

func errHasLeft(cfg *config.Config) error {
	dir := boot.NewDir(cfg)
	return fmt.Errorf("this machine has left its cluster on purpose, and does not join again by itself: to let it join as a new member, "+
		"delete %s. %s", dir.Data(), dir.Salvage())
}

// roomInterval is the interval at which a member with old data checks the free space of its disk.
const roomInterval = 5 * time.Second

// makeRoom deletes old data when the member needs its space. It ends when there is none.
func (s *Server) makeRoom(ctx context.Context) {
	isInCluster := func() bool { return s.life.isReady() && s.node.LinearizableRead(ctx) == nil }
	for left := true; left && routine.Sleep(ctx, roomInterval) == nil; {
		var err error
		if left, err = boot.MakeRoom(s.boot.Options, s.replica.Backend.Sizes().File, isInCluster); err != nil {
			s.logger.Warn("cannot delete old data that was set aside", zap.Error(err))
			return
		}
	}
}

// rival returns an error while there is another cluster beside this one.
func (s *Server) rival() error { return cmp.Or(s.joining.Rival(), s.selfCheck.Rival()) }

// openJoining opens the service for machines that were started with --join, and for members that have moved.
func (s *Server) openJoining() error {
	state, err := s.dir.ReadFounding(s.disk.Files())
	if err != nil {
		return err
	}
	secret, err := joining.ReadSecret(s.cfg.JoinTokenFile)
	if err != nil {
		return err
	}
	s.joining = joining.NewMember(joining.MemberConfig{
		ID: s.id, ClusterID: s.clusterID, Settings: s.cfg.Config, Founding: state, Secret: secret,
		Cluster: s.replica.Cluster, Transport: s.transport, Logger: s.logger,
		HasLeader: func() bool { return s.node.Lead() != 0 }, IsLeader: s.node.IsLeader, IsReady: s.life.isReady,
		HasMajority: func(ctx context.Context) bool { return s.node.LinearizableRead(ctx) == nil },
		WantsVoters: func() bool { return s.replica.Schedule.Now().Policy.GetMembers().GetVoters() > 0 },
		Lineage:     s.selfCheck.Lineage, SuspectRemoval: s.selfCheck.SuspectRemoval, Add: s.members.AdmitJoining, Move: s.move,
	})
	return nil
}

// move changes the addresses of this member in the member list.
func (s *Server) move(ctx context.Context, peerURLs, clientURLs []string) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.RequestTimeout())
	defer cancel()
	if _, err := s.members.Update(ctx, s.id, peerURLs); err != nil {
		return err
	}
	s.publication.Moved.Store(&clientURLs)
	return s.publication.Propose(ctx)
}

// joinsAnew ends a member that was removed from its cluster. With --join, the next start joins the cluster as a new member.
func (n notes) joinsAnew(joins bool, removed *boot.RemovedError) error {
	if !joins {
		return removed
	}
	if err := n.dir.WriteNote(n.files, boot.Note{Reason: removed.Reason(), Rejoin: true}); err != nil {
		return errors.Join(removed, err)
	}
	return fmt.Errorf("%s, and joins it as a new member: %w", removed.Reason(), ErrStartAgain)
}
