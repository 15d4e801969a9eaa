package server

import (
	"context"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/peers"
	"github.com/upkeep-kv/upkeep/server/schedule"
)

// purgeInterval is the interval at which superseded files are removed. Source: etcd.
const purgeInterval = 30 * time.Second

// snapFiles writes and removes raft's snapshot files, which etcd reads. It also removes files that failed online restores have left.
type snapFiles struct {
	fs       vfs.FS
	dir      string
	keep     int // value of --max-snapshots; 0 keeps all files
	cluster  *member.Cluster
	schedule *schedule.State
	images   *peers.Images
	ready    <-chan struct{} // closed when this member has applied all entries that were in its log at the start
	metrics  *metrics.Metrics
	logger   *zap.Logger
}

// save writes a snapshot file. The file contains the log index up to which the database is complete. The raft node never calls save
// concurrently.
func (f snapFiles) save(index, term uint64, confState *raftpb.ConfState) error {
	start := time.Now()
	err := f.write(index, term, confState, f.cluster.Version())
	f.metrics.RaftSnapshotSaved(time.Since(start))
	return err
}

func (f snapFiles) write(index, term uint64, confState *raftpb.ConfState, version string) error {
	snap := f.cluster.Snap(index, term)
	snap.ConfState, snap.Version = confState, version
	_, err := snapfile.Write(f.fs, f.dir, snap)
	return err
}

// purge removes superseded files: those of failed online restores, and snapshot files beyond --max-snapshots.
func (f snapFiles) purge(ctx context.Context) {
	for routine.Sleep(ctx, purgeInterval) == nil {
		select {
		case <-f.ready:
			// During a restore, a staged file must not be removed, however old it seems. Sending the file to all members may take hours, and
			// the clock may have been set forward. A member that lacks the file when the restore is applied has to stop.
			if f.schedule.Now().Open.GetKind() != schedulepb.Kind_RESTORE {
				f.images.DropStaged("", peers.StagedFor)
			}
		default:
		}
		if f.keep == 0 {
			continue
		}
		if _, err := snapfile.Purge(f.fs, f.dir, f.keep); err != nil {
			f.logger.Warn("failed to remove old snapshot files", zap.Error(err))
		}
	}
}
