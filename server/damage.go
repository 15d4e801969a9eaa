package server

import (
	"cmp"
	"context"
	"fmt"

	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
)

// This file connects the parts that deal with a damaged database. Package repair has the rules.

// openHealer opens the healer, unless the member behaves like etcd.
func (s *Server) openHealer(a lifetime.Attempt) {
	if s.cfg.likeEtcd() {
		return
	}
	s.healer = repair.NewHealer(repair.HealerConfig{
		ID: s.id, State: &s.replica, Node: s.node, Logger: s.logger, MayRebuild: s.cfg.RebuildFromPeers,
		Repaired: cmp.Or(a.Damage, a.Replaced), StartAgain: s.watchdog().ReplayLog,
	})
}

func (s *Server) watchdog() lifetime.Watchdog {
	return lifetime.Watchdog{
		ID: s.id, Notes: s.notes, Node: s.node, Backend: s.replica.Backend, Life: s.life, Config: s.cfg.Config,
		SelfCheck: s.selfCheck, IsAlone: s.isAlone, CanReplay: s.boot.CanReplay, InPlace: s.boot.InPlace,
		Leaves: func() bool { return s.replica.Cluster.HasLeft(s.id) || s.pods.Leaving.Load() },
	}
}

func (s *Server) isAlone() bool { return len(s.replica.Cluster.Members()) == 1 }

// irreparable implements apply.Config.Irreparable.
func (s *Server) irreparable() bool { return !s.cfg.likeEtcd() && s.isAlone() && !s.boot.CanReplay() }

// checkImage checks the pages of a database from another member. The sender has checked the changes, unless it runs
// etcd or an earlier release.
func (s *Server) checkImage(ctx context.Context, path string) error {
	if err := s.replica.Backend.CheckReceived(ctx, path); err != nil {
		return fmt.Errorf("the received database cannot be used: %w", err)
	}
	return nil
}
