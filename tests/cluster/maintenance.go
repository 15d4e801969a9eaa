package cluster

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// Compact deletes the history before rev. It returns once the deletion is complete on every member that is running and
// not cut off.
func (c *Cluster) Compact(rev int64) {
	c.t.Helper()
	ctx, cancel := c.context()
	defer cancel()
	if _, err := c.writer().Compact(ctx, rev, clientv3.WithCompactPhysical()); err != nil {
		c.t.Fatalf("cluster: compacting at %d: %v", rev, err)
	}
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
	m.cluster.catchUp()
	ctx, cancel := m.cluster.context()
	defer cancel()
	if _, err := m.Client().Defragment(ctx, m.ClientURL()); err != nil {
		m.cluster.t.Fatalf("cluster: defragmenting %s: %v", m.Name, err)
	}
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
	m.cluster.catchUp()
	ctx, cancel := m.cluster.context()
	defer cancel()
	stream, err := m.Client().Snapshot(ctx)
	if err == nil {
		defer stream.Close()
		_, err = snapshot.Save(ctx, snapshot.FromReader(stream), path, snapshot.SaveOptions{})
	}
	if err != nil {
		m.cluster.t.Fatalf("cluster: snapshot of %s: %v", m.Name, err)
	}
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
	for _, a := range c.Alarms() {
		c.disarm(a)
	}
	c.catchUp()
}

func (c *Cluster) disarm(a *pb.AlarmMember) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), c.options.patience)
	defer cancel()
	if _, err := c.Client().AlarmDisarm(ctx, (*clientv3.AlarmMember)(a)); err != nil {
		c.t.Fatalf("cluster: disarming %v: %v", a, err)
	}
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
