package server

import (
	"cmp"
	"context"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/cluster/perimeter"
	"github.com/upkeep-kv/upkeep/server/cluster/selfcheck"
)

// This file connects the packages in server/cluster.

// newSelfCheck returns the Checker that determines whether this process may act under the member's ID. Call it after
// the log has been read.
func (s *Server) newSelfCheck(o *boot.Opened, opts Options) *selfcheck.Checker {
	c := selfcheck.Config{
		ID: s.id, ClusterID: s.clusterID, Dir: s.dir, Restarted: o.Restarted, LogEnd: o.End(),
		Founds: o.Founds(), RebuildFromPeers: s.cfg.RebuildFromPeers,
		PeerURLs: s.cfg.PeerURLs(), Contacts: o.Contacts, Cluster: s.replica.Cluster, Logger: s.logger,
		Note: s.notes.Leave, IsReady: s.life.IsReady, Fail: s.life.Fail, Removed: s.removedByOthers,
		Joins: s.cfg.Joins(), StaysOut: lifetime.StaysOut(s.cfg.Config), KnownLineage: s.lineage.Lineage,
		HasData: s.replica.Store.Revision() > 1, ElectionTimeout: s.cfg.ElectionTimeout,
		ChangeRecord: s.lineage.Change, KnownSuccessors: s.lineage.Successors, LookupDelay: s.boot.LookupDelay,
		HasFoundingEntries: o.Recovered.Snapshot.GetIndex() == 0 && o.End().Index > 0,
	}
	if known := s.replica.Cluster.Members(); len(known) > 0 {
		c.Contacts = known
	}
	if opts.Release == "" {
		c.PreviousRelease = PreviousRelease
	}
	return selfcheck.New(c)
}

// openGuard opens the check of the addresses from which calls come.
func (s *Server) openGuard(o *boot.Opened) {
	founding, _ := s.dir.ReadFounding(s.disk.Files()) // openJoining reports the error
	contacts := founding.Contacts
	for _, m := range o.Contacts {
		contacts = append(contacts, m.PeerURLs...)
	}
	s.guard = perimeter.New(perimeter.Config{
		ID: s.id, Settings: s.cfg.Config, Cluster: s.replica.Cluster, Contacts: contacts,
		HasUsers: s.replica.Auth.Enabled, Lookup: s.boot.Lookup, Transport: s.transport, Logger: s.logger,
	})
	s.guard.Announce(s.hasPublished())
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
		Cluster: s.replica.Cluster, Transport: s.transport, Guard: s.guard, Logger: s.logger,
		HasLeader: func() bool { return s.node.Lead() != 0 }, IsLeader: s.node.IsLeader, IsReady: s.life.IsReady,
		HasMajority: func(ctx context.Context) bool { return s.node.LinearizableRead(ctx) == nil },
		WantsVoters: func() bool { return s.replica.Schedule.Now().Policy.GetMembers().GetVoters() > 0 },
		Lineage:     s.selfCheck.Lineage, SuspectRemoval: s.selfCheck.SuspectRemoval,
		Add: s.members.AdmitJoining, Move: s.move,
		Record: s.lineage.Record, Revision: s.replica.Store.Revision, LogReaches: s.selfCheck.LogReaches,
		SuspectSuccessor: s.selfCheck.SuspectSuccessor, Gone: s.gone,
		Successors: s.selfCheck.Successors, ChangeRecord: s.lineage.Change,
	})
	return nil
}

// rival returns an error while there is another cluster beside this one.
func (s *Server) rival() error {
	return cmp.Or(s.selfCheck.Held(), s.joining.Separate(), s.joining.Rival(), s.selfCheck.Rival())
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

func (s *Server) watchdog() lifetime.Watchdog {
	return lifetime.Watchdog{
		ID: s.id, Notes: s.notes, Node: s.node, Backend: s.replica.Backend, Life: s.life, Config: s.cfg.Config,
		SelfCheck: s.selfCheck, IsAlone: s.isAlone, CanReplay: s.boot.CanReplay, InPlace: s.boot.InPlace,
		Leaves: func() bool { return s.replica.Cluster.HasLeft(s.id) || s.pods.Leaving.Load() },
	}
}

func (s *Server) isAlone() bool { return len(s.replica.Cluster.Members()) == 1 }

// stall returns an error while this member cannot write because it waits for a disk.
func (s *Server) stall() error {
	return cmp.Or(s.logStall().Err(), s.commitStall().Blocked(s.node.AwaitsRecord()))
}

// logStall returns the check whether the disk of the log keeps this member from writing.
func (s *Server) logStall() lifetime.LogStall {
	return lifetime.LogStall{
		Busy: s.node.LogBusy, Limit: s.cfg.RequestTimeout(), Dir: s.dir.WAL, Displaced: s.boot.LogDisplaced,
		Logger: s.logger,
	}
}

// commitStall returns the check whether the disk of the database keeps this member from committing.
func (s *Server) commitStall() lifetime.CommitStall {
	return lifetime.CommitStall{Backend: s.replica.Backend, Limit: s.cfg.RequestTimeout()}
}
