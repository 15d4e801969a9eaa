package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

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
	if own.ForceNewClusterOn != "" && own.ForceNewClusterOn == own.Name && !own.ForceNewCluster {
		err := stopped(&own, opts, func(o boot.Options, listen boot.Listen) (err error) {
			own.ForceNewCluster, err = boot.MajorityIsLost(ctx, o, listen)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for {
		if err := becomeMember(ctx, &own, opts); err != nil {
			return nil, err
		}
		s, err := startFromDirectory(ctx, &own, opts)
		removed := new(boot.RemovedError)
		if !errors.As(err, &removed) {
			return s, err
		}
		if removed.Left && cfg.JoinStatefulSet == "" { // a pod is in service for as long as its StatefulSet has it
			return nil, errHasLeft(cfg)
		}
		if err := boot.SetAside(bootOptions(&own, opts, &listen.Certificates{}), removed.Reason()); err != nil {
			return nil, err
		}
	}
}

// becomeMember returns once the data directory has the log of a member that may start.
func becomeMember(ctx context.Context, cfg *config.Config, opts Options) error {
	dir := boot.NewDir(cfg)
	note, err := dir.ReadNote()
	if err != nil {
		return err
	}
	if note != nil && (note.Rejoin || note.Readmit != 0) {
		if err := boot.SetAside(bootOptions(cfg, opts, &listen.Certificates{}), note.Reason); err != nil {
			return err
		}
	}
	started, err := dir.Started()
	if err != nil || started {
		return err
	}
	cfg.ForceNewCluster = false // there is no data to continue with
	return stopped(cfg, opts, func(o boot.Options, listen boot.Listen) error {
		return settings{cfg, opts.Clients}.foundOrJoin(ctx, o, listen)
	})
}

func errHasLeft(cfg *config.Config) error {
	dir := boot.NewDir(cfg)
	data := dir.MemberPath()
	if cfg.WALDir != "" {
		data += " and the log in " + dir.WAL
	}
	return fmt.Errorf("this machine has left its cluster on purpose, and does not join again by itself: to let it join as a new member, "+
		"delete %s", data)
}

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
		Add:  s.members.AdmitJoining,
		Move: s.move, Removed: s.removedByOthers,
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
