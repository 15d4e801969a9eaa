package lifetime

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/cluster/responder"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// OldCluster finds out whether a whole quorum has started from old copies of its disks. The members then agree with
// each other, and only their backups show the loss.
type OldCluster struct {
	Repository *backup.Repository
	Node       *raftnode.Node
	Store      *mvcc.Store
	Others     *responder.Responder
	Logger     *zap.Logger
}

// Check returns an error if the cluster has backed up more than it has, or if ctx ends. h describes this member, which
// must not serve clients yet.
func (c OldCluster) Check(ctx context.Context, h backup.Holdings) error {
	newest, behind, err := exceedsSoon(ctx, c.Repository, h)
	if err != nil {
		warnUnchecked(c.Logger, c.Repository, err)
	}
	if !behind {
		return ctx.Err()
	}
	// The backup is older than this read, so an intact cluster has its revision afterwards.
	for c.Node.LinearizableRead(ctx) != nil {
		if err := routine.Sleep(ctx, proposal.RetryInterval); err != nil {
			return err
		}
	}
	// If another member serves clients, stopping this one would only endanger the quorum.
	if c.Store.Revision() >= newest || c.Others.Survey(ctx).Runs {
		return nil
	}
	return fmt.Errorf("the members run from old copies of their disks: they have revision %d, but have backed up "+
		"revision %d in %s. Stop all of them. Mount the current volumes, or move the data away and run %s on each. "+
		"To continue with the old data, start one member with --force-new-cluster, and add the others without data",
		c.Store.Revision(), newest, c.Repository.Location(), cmdline.Ctl("restore --from", c.Repository.Location()))
}
