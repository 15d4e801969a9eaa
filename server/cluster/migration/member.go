package migration

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/release"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/replica"
)

// stoppedMember has the parts of a member that can apply its log, with the default flags. It serves nobody, and calls
// no other member.
type stoppedMember struct {
	cfg    *config.Config
	logger *zap.Logger // discards everything: the messages of a running member would be confusing here
	dir    boot.Dir
	boot   *boot.Boot
	room   *room.Settings
	space  *quota.DiskSpace
	state  replica.State
}

func newStoppedMember(opts Options) *stoppedMember {
	cfg := config.Default()
	cfg.DataDir = opts.DataDir
	cfg.WALDir = opts.WALDir
	cfg.Complete()
	m := &stoppedMember{cfg: cfg, logger: zap.NewNop(), dir: boot.NewDir(cfg)}
	m.room = room.NewSettings(room.Flags{Quota: cfg.QuotaBackendBytes})
	m.space = quota.NewDiskSpace(m.dir.Snap, cfg.WALDir, boot.Disk{}.Free, m.logger)
	m.boot = boot.New(boot.Options{
		Config: cfg, Logger: m.logger, Version: release.Version, LogNeeds: m.space.LogNeeds,
		Database: backend.Config{Quota: m.room.Quota, BatchBytes: budget.NewShares(0).BatchBytes()},
	})
	return m
}

// load loads the replicated state, and checks all of its data. A migration drops the checksums, so this is the last
// chance to notice damage.
func (m *stoppedMember) load(ctx context.Context, o *boot.Opened) error {
	r := &m.state
	r.Backend = o.Backend
	files := m.boot.Disk.Files()
	images := peers.NewImages(m.dir.Snap, files, m.cfg.RequestTimeout(), nil, m.logger)
	err := r.Load(replica.Config{
		MemberID: o.ID, ClusterID: o.ClusterID, MaxLearners: m.cfg.MaxLearners,
		Store: mvcc.Config{
			SkipCompactionHash: func() bool { return true }, // nobody can ask for it
			Checkpoints: mvcc.Checkpoints{
				Path: m.dir.IndexCheckpoint(), Files: files, Shares: m.space.DataShares, Always: true,
				InPlace: m.boot.InPlace,
			},
		},
		Leases: lease.Config{MinTTL: m.cfg.MinLeaseSeconds()},
		Apply: apply.Config{
			Logger: m.logger, Staged: images.Staged, LogEndAtStart: o.End().Index,
			MembershipChanged: func() {}, AppliedElsewhere: func(uint64) {},
		},
		Metrics: noMetrics{}, Logger: m.logger,
	})
	if err != nil {
		return err
	}
	m.room.Follow(r.Schedule, r.Backend)
	m.space.Open(r.Backend, r.DiskNeeds, false)
	if err := r.Store.CompleteCheck(ctx); err != nil {
		return err
	}
	return r.Backend.Damage()
}

// close closes the parts that are open, and releases the directory.
func (m *stoppedMember) close() error {
	r := &m.state
	if r.Backend != nil && m.boot.InPlace() != nil {
		r.Backend.Abandon() // another directory has replaced this one
	}
	if r.Hub != nil {
		r.Hub.Close()
	}
	if r.Lessor != nil {
		r.Lessor.Close()
	}
	r.Close()
	return m.boot.Close()
}

// noMetrics implements replica.Metrics.
type noMetrics struct{}

func (noMetrics) Applied(string, bool, time.Duration) {}
func (noMetrics) SlowApply()                          {}
func (noMetrics) Operations(_, _, _, _ int)           {}
func (noMetrics) SnapshotApplying(bool)               {}
func (noMetrics) AlarmChanged(uint64, string, bool)   {}
func (noMetrics) ForgetAlarms()                       {}
func (noMetrics) PeerKnown(uint64, bool)              {}
func (noMetrics) SetClusterVersion(string)            {}
