package integrity

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A migration connects the parts of the state by itself. They must apply every kind of entry as a member does.
func TestMigrationAppliesTheBacklog(t *testing.T) {
	for name, write := range map[string]func(*testing.T, *cluster.Cluster, *clientv3.Client){
		"keys, leases and users": func(t *testing.T, _ *cluster.Cluster, client *clientv3.Client) {
			ctx, ok := t.Context(), succeeds(t)
			ok(client.Grant(ctx, 600))
			lease, err := client.Grant(ctx, 600)
			ok(lease, err)
			ok(client.Put(ctx, "leased", "v", clientv3.WithLease(lease.ID)))
			ok(client.Revoke(ctx, lease.ID))
			deleted, err := client.Delete(ctx, "k")
			ok(deleted, err)
			ok(client.Compact(ctx, deleted.Header.Revision))
			ok(client.RoleAdd(ctx, "reader"))
			ok(client.UserAdd(ctx, "ann", "secret"))
			ok(client.UserGrantRole(ctx, "ann", "reader"))
		},
		"members, alarms and tasks": func(_ *testing.T, c *cluster.Cluster, _ *clientv3.Client) {
			c.RemoveMember(c.AddMember(true))
			c.Leader().RaiseAlarm(etcdserverpb.AlarmType_NOSPACE)
			c.Disarm()
			c.Leader().Defrag()
		},
		"restore": func(t *testing.T, c *cluster.Cluster, client *clientv3.Client) {
			put, err := client.Put(t.Context(), "k", "good")
			succeeds(t)(put, err)
			succeeds(t)(client.Put(t.Context(), "k", "bad"))
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			succeeds(t)(c.Leader().Server().RestoreOnline(ctx, restore.Options{ToRevision: put.Header.Revision}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t)
				c.Put("k", "v")
				leader, m := c.Leader(), c.Follower()
				m.Stall(stall.Commit, time.Hour)
				write(t, c, leader.Client())
				written := leader.Status().RaftIndex
				time.Sleep(500 * time.Millisecond)
				succeeds(t)(leader.Client().Put(t.Context(), "last", "v")) // stores the commit index in the log
				time.Sleep(500 * time.Millisecond)
				m.Kill()
				m.EndStalls()

				migrate(t, m)
				log, err := wal.Load(vfs.OS{}, filepath.Join(m.DataDir(), "member", "wal"))
				succeeds(t)(log, err)
				if applied := log.Snapshot.GetIndex(); applied < written {
					t.Fatalf("the migration has applied the log up to %d, want %d", applied, written)
				}
				m.Restart()
				if ended := check(t, c); ended.State != schedulepb.Run_SUCCEEDED {
					t.Error(ended.Message)
				}
			})
		})
	}
}

// succeeds returns a function that ends the test if a call has failed.
func succeeds(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}
