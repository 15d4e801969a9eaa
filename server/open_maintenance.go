package server

import (
	"cmp"
	"context"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/server/api/likeetcd"
	"github.com/upkeep-kv/upkeep/server/api/serving"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/maintenance/backups"
	"github.com/upkeep-kv/upkeep/server/maintenance/executor"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// This file connects the packages in server/maintenance.

// checkOldCopy compares a lone member with its backups. It must be called before the node starts.
func (s *Server) checkOldCopy(ctx context.Context, o *boot.Opened, a lifetime.Attempt) error {
	repository, holdings := s.ownBackups()
	if repository == nil || !s.isAlone() {
		return nil
	}
	holdings.LogEnd = o.End().Index
	return lifetime.CheckOldCopy(ctx, o, a, repository, holdings, s.logger)
}

// checkOldCluster compares a member that has others with its backups. It must be called before it serves clients.
func (s *Server) checkOldCluster(ctx context.Context) error {
	repository, holdings := s.ownBackups()
	if repository == nil || s.isAlone() || s.replica.Cluster.PlainLog() { // etcd would serve anyway
		return nil
	}
	return lifetime.OldCluster{
		Repository: repository, Node: s.node, Store: s.replica.Store, Others: s.joining, Logger: s.logger,
	}.Check(ctx, holdings)
}

// ownBackups returns the repository that may prove that this member had more than it holds, or nil.
func (s *Server) ownBackups() (*backup.Repository, backup.Holdings) {
	holdings := backup.Holdings{
		Revision: s.replica.Store.Revision(),
		Branch:   backups.BranchOf(s.replica.Schedule, s.clusterID), Lineage: s.selfCheck.Lineage(),
	}
	to := maintenance.InForce(s.replica.Schedule.Now(), s.cfg.Upkeep.Policy()).GetBackup().GetDestination()
	repository, err := backups.Repository(to, s.cfg.OpenBackups)
	if to == "" || err != nil || holdings.Branch == "" || s.cfg.MayStartEmpty { // the next backup reports the error
		return nil, holdings
	}
	return repository, holdings
}

// openHealer opens the healer, unless the member behaves like etcd.
func (s *Server) openHealer(a lifetime.Attempt) {
	if s.cfg.likeEtcd() {
		return
	}
	s.healer = repair.NewHealer(repair.HealerConfig{
		ID: s.id, State: &s.replica, Node: s.node, Logger: s.logger, MayRebuild: s.cfg.RebuildFromPeers,
		Repaired: cmp.Or(a.Damage, a.Replaced), StartAgain: s.watchdog().ReplayLog,
		Files: s.disk.Files(), Forced: s.cfg.ForceNewCluster,
	})
}

// openMaintenance opens the executor of tasks, and the guard of the quota.
func (s *Server) openMaintenance() {
	s.space.ID, s.space.Log, s.space.Backend, s.space.Files = s.id, s.log, s.replica.Backend, s.disk.Files()
	s.executor = executor.Open(s.maintained())
	s.space.MakesRoom = s.executor.Room().MakesRoom
	s.space.Withdrawn = func() bool { return s.gate.Refusal(serving.Data) != nil }
	s.space.WaitsFor = s.executor.Room().WritesWaitFor
}

// maintained returns the parts of this member that package executor needs.
func (s *Server) maintained() executor.Member {
	o := s.observers
	return executor.Member{
		ID: s.id, ClusterID: s.clusterID, Config: s.cfg.Config, Dir: s.dir, Disk: s.disk, Clock: s.clock,
		State: &s.replica, Node: s.node, Transport: s.transport, Images: s.images, Healer: s.healer,
		Log: s.log, Leadership: s.leadership, Members: s.members, Votes: &s.votes, Publication: s.publication,
		Limit: s.space.Limit, Space: s.space.Disk, Safety: s.safety,
		Writers: s.writers, WantedVoters: s.pods.WantedVoters(), Rival: s.rival, Compactor: s.cfg.compactor(),
		GiveUp:        s.giveUp,
		Outdated:      s.selfCheck.Outdated,
		UntilStopping: s.life.UntilStopping, Stopping: s.life.Stopping, LeaderlessAdvice: s.lineage.FlagAdvice(),
		SecureClient: s.certificates.SecureClient, OpenBackups: s.cfg.OpenBackups, Expiring: s.expiry.Warnings,
		Files: s.files,
		Observer: executor.Observer{
			Tasks: o.Tasks(), TasksOfOthers: o.TasksOfOthers(), Backups: o.Backups(), Copied: s.copied,
		},
		Jobs: &o.Jobs, Pace: o.Governor, Metrics: s.metrics, Logger: s.logger, WritesWait: s.space.WritesWait,
		LogStall: s.logStall().Err, LogStalledFor: s.logStall().For, LogSync: o.LogSync, Lineage: s.selfCheck.Lineage,
		Settings: s.room, WriteRate: o.WriteRate.PerSecond, Forced: s.lineage.Record.Survivor == s.id,
		Guard: s.guard,
	}
}

// giveUp is executor.Member.GiveUp.
func (s *Server) giveUp(held uint64) {
	s.leadership.HandOver()
	s.life.Fail(lifetime.NoRoomError{Held: held})
}

// compactor returns the loop that replaces Upkeep's automatic compaction, or nil.
func (c settings) compactor() func(context.Context, autocompact.Cluster) {
	if !c.likeEtcd() {
		return nil
	}
	return func(ctx context.Context, cluster autocompact.Cluster) {
		likeetcd.Compact(ctx, cluster, c.AutoCompaction)
	}
}
