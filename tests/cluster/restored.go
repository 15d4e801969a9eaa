package cluster

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// Restored starts a new cluster from a snapshot file, for example one saved by Member.Snapshot or by etcd. Every member
// starts with the data of the snapshot.
func Restored(file string) Option { return func(o *options) { o.snapshot = file } }

// restore creates the data directories of all members from a snapshot.
func (c *Cluster) restore(file string) {
	c.t.Helper()
	ctx, cancel := c.context()
	defer cancel()
	_, err := fleet.Restore(ctx, snapshot.RestoreOptions{SnapshotPath: file}, fleet.Places(cores(c.members)))
	if err != nil {
		c.t.Fatalf("cluster: %s: %v", file, err)
	}
}

// Restore restores the running cluster from a snapshot file and returns the new revision. The keys and leases are again
// those of the snapshot, while revisions continue to increase. Existing watchers are canceled with ErrCompacted. Every
// member must be running.
//
// With LikeEtcd, Restore does what an operator of etcd does: it ends all members, and starts them from the snapshot as
// voters. The revision then goes back to that of the snapshot, and watchers are not told.
func (c *Cluster) Restore(file string) int64 {
	c.t.Helper()
	if c.likeEtcd {
		return c.restoreOffline(file)
	}
	c.mustHaveQuorum("a restore")
	ctx, cancel := context.WithTimeout(context.Background(), max(c.options.patience, 10*time.Minute))
	defer cancel()
	info, err := snapshot.Status(ctx, file, snapshot.FileOptions{})
	if err != nil {
		c.t.Fatalf("cluster: restoring %s: %v", file, err)
	}
	result, err := c.Leader().Server().RestoreOnline(ctx, restore.Options{
		Snapshot: file, Confirm: fmt.Sprintf("%x", info.Hash),
	})
	if err != nil {
		c.t.Fatalf("cluster: restoring %s: %v\n%s", file, err, c.describe())
	}
	c.catchUp()
	return result.Revision
}

func (c *Cluster) restoreOffline(file string) int64 {
	c.t.Helper()
	for _, m := range c.members {
		if m.Running() {
			m.Kill()
		}
		if err := os.RemoveAll(m.DataDir()); err != nil {
			c.t.Fatalf("cluster: restoring %s for %s: %v", file, m.Name, err)
		}
		m.state, m.learner, m.damaged = config.ClusterNew, false, false
	}
	c.restore(file)
	c.startAll()
	revision := c.newestRevision()
	for _, m := range c.members {
		m.WaitReady()
	}
	return revision
}
