package startup

import (
	"context"
	"reflect"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/boot"
	"github.com/upkeep-kv/upkeep/server/internal/lineage"
	"github.com/upkeep-kv/upkeep/server/replica"
	"github.com/upkeep-kv/upkeep/server/selfcheck"
)

// decideForcing sets Config.ForceNewCluster if this start is to force a new cluster, and clears it otherwise. A flag that stays in the settings acts
// only once: --force-new-cluster at the first start that has it, and --force-new-cluster-on at the first start at which a majority is lost.
func (s *Starter) decideForcing(ctx context.Context) error {
	cfg, dir := s.Config, boot.NewDir(s.Config)
	record, _ := lineage.Read(s.Disk.Files(), dir.Snap) // the start reports an error of the directory
	started, _ := dir.Started()
	isNamed := cfg.ForceNewClusterOn != "" && cfg.ForceNewClusterOn == cfg.Name
	s.spent = lineage.Spent{Forced: cfg.ForceNewCluster, ForcedOn: isNamed && record.ForcedOn}
	var decide func(context.Context, boot.Options, boot.Listen) (bool, error)
	switch {
	case !started:
	case cfg.ForceNewCluster && !record.Forced:
		decide = boot.MayForce
	case isNamed && !record.ForcedOn:
		decide = boot.MajorityIsLost
	case cfg.ForceNewCluster || isNamed:
		s.Logger.Warn("ignoring the flag for forcing a new cluster, because it acts only once; remove " +
			"it. To force again, first start this member once without the flag")
	}
	if cfg.ForceNewCluster = false; decide == nil {
		return nil
	}
	return s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) (err error) {
		cfg.ForceNewCluster, err = decide(ctx, o, listen)
		s.spent.ForcedOn = s.spent.ForcedOn || isNamed && cfg.ForceNewCluster
		return err
	})
}

// Lineage is the record of one start.
type Lineage struct {
	lineage.Record
	files vfs.FS
	dir   string
	owed  bool // the disk had no room for the record
}

// OpenLineage returns the record for this start, and stores it. It must be called before the member talks to its peers.
func OpenLineage(o *boot.Opened, state *replica.State, files vfs.FS, spent lineage.Spent, logger *zap.Logger) (Lineage, error) {
	l := Lineage{files: files, dir: boot.NewDir(o.Config).Snap}
	before, err := lineage.Read(l.files, l.dir)
	if err != nil {
		return l, err
	}
	own, _ := state.Cluster.Member(o.ID)
	start := lineage.Start{
		Cluster: o.ClusterID, Revision: state.Store.Revision(), Term: o.End().Term, Forced: o.Config.ForceNewCluster, PeerURLs: own.PeerURLs,
	}
	if o.Config.JoinStatefulSet != "" {
		start.Service = o.Config.Join[0]
	}
	l.Record = lineage.Record{Cluster: o.ClusterID, Lineage: before.After(start), Join: before.Join, WAL: lineage.WALOf(o.Config.WALDir), Spent: spent}
	if list, err := o.Config.Machines(); err == nil {
		l.Join = list
	}
	if start.IsCopiedPod() {
		logger.Warn("this volume comes from a pod of another StatefulSet; the pods of this one form a cluster of their own",
			zap.Strings("peer-urls-before", own.PeerURLs))
	}
	if reflect.DeepEqual(l.Record, before) {
		return l, nil
	}
	err = l.Write(l.files, l.dir)
	// A member must start on a full disk, so that an operator can make room. Only a new lineage, or the use of a flag, must never be forgotten.
	usesFlag := l.Forced && !before.Forced || l.ForcedOn && !before.ForcedOn
	if vfs.IsFull(err) && l.Lineage == before.Lineage && !usesFlag {
		logger.Warn("the disk is full; the settings of this start are recorded when there is space", zap.Error(err))
		l.owed = true
		return l, nil
	}
	return l, err
}

// owedRecordInterval is the pause between two attempts to store the record of a start on a full disk.
const owedRecordInterval = 5 * time.Second

// Complete stores the record again once the member is ready: if the disk was full at the start, or if the member does not know its lineage.
func (l Lineage) Complete(ctx context.Context, ready <-chan struct{}, check *selfcheck.Checker) {
	if routine.Await(ctx, ready) != nil {
		return
	}
	for l.owed && l.Write(l.files, l.dir) != nil {
		if routine.Sleep(ctx, owedRecordInterval) != nil {
			return
		}
	}
	check.LearnLineage(ctx, func(learned uint64) error {
		l.Lineage = learned
		return l.Write(l.files, l.dir)
	})
}
