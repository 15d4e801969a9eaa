package cluster

import (
	"context"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// Compact deletes the history before rev. It returns once the deletion is complete on every member that is running and
// not cut off.
func (c *Cluster) Compact(rev int64) {
	c.t.Helper()
	c.operate(fmt.Sprint("compacting at ", rev), func(o fleet.Operator, ctx context.Context) error {
		return o.Compact(ctx, rev)
	})
	c.waitConnected(fmt.Sprintf("the compaction at revision %d", rev), func(m *Member) bool {
		s := m.Server()
		return s.CompactRevision() >= rev && !maintenance.Compacting(s.Figures())
	})
}

// Defrag defragments this member's database. If the member is not cut off, it first applies everything that the other
// members have applied, so that the new file contains it.
func (m *Member) Defrag() {
	m.cluster.t.Helper()
	m.mustRun("Defrag")
	m.defragment(0)
}

func (m *Member) defragment(length time.Duration) {
	m.cluster.t.Helper()
	m.cluster.catchUp()
	m.cluster.operate("defragmenting "+m.Name, func(_ fleet.Operator, ctx context.Context) error {
		return m.core.Defragment(ctx, length)
	})
}

// UnderMaintenance reports whether the member's database is being defragmented now. This includes defragmentations
// outside the schedule. While there is a leader, at most one member at a time is defragmented. See AtWork for other tasks.
func (m *Member) UnderMaintenance() bool {
	s := m.Server()
	return s != nil && s.UnderMaintenance()
}

// Status returns the status that the member reports about itself.
func (m *Member) Status() *clientv3.StatusResponse {
	m.cluster.t.Helper()
	m.mustRun("Status")
	ctx, cancel := m.cluster.context()
	defer cancel()
	resp, err := m.Client().Status(ctx, m.ClientURL())
	if err != nil {
		m.cluster.t.Fatalf("cluster: status of %s: %v", m.Name, err)
	}
	return resp
}

// Snapshot saves a snapshot of this member's database at path. If the member is not cut off, the snapshot contains every
// write that was acknowledged before the call.
func (m *Member) Snapshot(path string) {
	m.cluster.t.Helper()
	m.mustRun("Snapshot")
	m.cluster.settle()
	m.cluster.operate("snapshot of "+m.Name, func(o fleet.Operator, ctx context.Context) error {
		return o.Snapshot(ctx, m.core, func(stream io.Reader) error {
			_, err := snapshot.Save(ctx, snapshot.FromReader(stream), path, snapshot.SaveOptions{})
			return err
		})
	})
}

// Alarms returns the alarms that are raised in the cluster.
func (c *Cluster) Alarms() []*pb.AlarmMember {
	c.t.Helper()
	ctx, cancel := c.context()
	defer cancel()
	resp, err := c.writer().AlarmList(ctx)
	if err != nil {
		c.t.Fatalf("cluster: listing alarms: %v", err)
	}
	return resp.Alarms
}

// Disarm clears every alarm, including one that a member is raising at this moment. It returns once every member that
// is running and not cut off accepts writes again. A member whose database still exceeds the quota raises its alarm
// again on the next write.
func (c *Cluster) Disarm() {
	c.t.Helper()
	c.catchUp()
	c.operate("disarming", fleet.Operator.Disarm)
}

// SetQuota restarts the member with a new value of --quota-backend-bytes.
func (m *Member) SetQuota(bytes int64) {
	m.cluster.t.Helper()
	m.Reconfigure(func(c *config.Config) { c.QuotaBackendBytes = bytes })
}

// SetRetention restarts all members one by one with a new retention window. Zero keeps the whole history.
func (c *Cluster) SetRetention(window time.Duration) {
	c.t.Helper()
	for _, m := range c.members {
		m.Reconfigure(func(cfg *config.Config) { cfg.AutoCompaction = periodic(window) })
	}
}
