package server

import (
	"context"
	"reflect"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/internal/lineage"
	"github.com/upkeep-kv/upkeep/server/listen"
)

// decideForcing sets cfg.ForceNewCluster if this start is to force a new cluster, and clears it otherwise. A flag that stays in the settings acts
// only once: --force-new-cluster at the first start that has it, and --force-new-cluster-on at the first start at which a majority is lost.
func decideForcing(ctx context.Context, cfg *config.Config, opts *Options) error {
	dir := boot.NewDir(cfg)
	record, _ := lineage.Read(opts.Disk.Files(), dir.Snap) // the start reports an error of the directory
	started, _ := dir.Started()
	isNamed := cfg.ForceNewClusterOn != "" && cfg.ForceNewClusterOn == cfg.Name
	opts.spent = lineage.Spent{Forced: cfg.ForceNewCluster, ForcedOn: isNamed && record.ForcedOn}
	var decide func(context.Context, boot.Options, boot.Listen) (bool, error)
	switch {
	case !started:
	case cfg.ForceNewCluster && !record.Forced:
		decide = boot.MayForce
	case isNamed && !record.ForcedOn:
		decide = boot.MajorityIsLost
	case cfg.ForceNewCluster || isNamed:
		bootOptions(cfg, *opts, &listen.Certificates{}).Logger.Warn("ignoring the flag for forcing a new cluster, because it acts only once; remove " +
			"it. To force again, first start this member once without the flag")
	}
	if cfg.ForceNewCluster = false; decide == nil {
		return nil
	}
	return stopped(cfg, *opts, func(o boot.Options, listen boot.Listen) (err error) {
		cfg.ForceNewCluster, err = decide(ctx, o, listen)
		opts.spent.ForcedOn = opts.spent.ForcedOn || isNamed && cfg.ForceNewCluster
		return err
	})
}

// openLineage returns the record for this start, and stores it. It must be called before the member talks to its peers.
func (s *Server) openLineage(o *boot.Opened, spent lineage.Spent) (lineage.Record, error) {
	before, err := lineage.Read(s.disk.Files(), s.dir.Snap)
	if err != nil {
		return before, err
	}
	own, _ := s.replica.Cluster.Member(s.id)
	start := lineage.Start{
		Cluster: s.clusterID, Revision: s.replica.Store.Revision(), Term: o.End().Term, Forced: s.cfg.ForceNewCluster, PeerURLs: own.PeerURLs,
	}
	if s.cfg.JoinStatefulSet != "" {
		start.Service = s.cfg.Join[0]
	}
	r := lineage.Record{Cluster: s.clusterID, Lineage: before.After(start), Join: before.Join, WAL: lineage.WALOf(s.cfg.WALDir), Spent: spent}
	if list, err := s.cfg.Machines(); err == nil {
		r.Join = list
	}
	if start.IsCopiedPod() {
		s.logger.Warn("this volume comes from a pod of another StatefulSet; the pods of this one form a cluster of their own",
			zap.Strings("peer-urls-before", own.PeerURLs))
	}
	if reflect.DeepEqual(r, before) {
		return r, nil
	}
	err = r.Write(s.disk.Files(), s.dir.Snap)
	// A member must start on a full disk, so that an operator can make room. Only a new lineage, or the use of a flag, must never be forgotten.
	usesFlag := r.Forced && !before.Forced || r.ForcedOn && !before.ForcedOn
	if vfs.IsFull(err) && r.Lineage == before.Lineage && !usesFlag {
		s.logger.Warn("the disk is full; the settings of this start are recorded when there is space", zap.Error(err))
		s.lineageOwed = true
		return r, nil
	}
	return r, err
}

// owedRecordInterval is the pause between two attempts to store the record of a start on a full disk.
const owedRecordInterval = 5 * time.Second

// learnLineage completes the record once the member is ready: if the disk was full at the start, or if the member does not know its lineage.
func (s *Server) learnLineage(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-s.life.ready:
	}
	for s.lineageOwed && s.lineage.Write(s.disk.Files(), s.dir.Snap) != nil {
		if routine.Sleep(ctx, owedRecordInterval) != nil {
			return
		}
	}
	s.selfCheck.LearnLineage(ctx, func(learned uint64) error {
		r := s.lineage
		r.Lineage = learned
		return r.Write(s.disk.Files(), s.dir.Snap)
	})
}
