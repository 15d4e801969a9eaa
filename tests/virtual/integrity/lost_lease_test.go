package integrity

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const (
	lostLease = 7
	// orphans is the number of keys that nobody writes again. They do not fit into one transaction that detaches them.
	orphans = 50
)

func grantLost(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	leases := pb.NewLeaseClient(c.Client().ActiveConnection())
	if _, err := leases.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: lostLease, TTL: 600}); err != nil {
		t.Fatal(err)
	}
}

func putLost(t *testing.T, c *cluster.Cluster, key string) (rev int64) {
	t.Helper()
	resp, err := c.Client().Put(t.Context(), key, "v", clientv3.WithLease(lostLease))
	if err != nil {
		t.Fatal(err)
	}
	return resp.Header.Revision
}

func revokeLost(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	if _, err := c.Client().Revoke(t.Context(), lostLease); err != nil {
		t.Fatal(err)
	}
}

// loseLease ends a lease, and returns a revision that still has its keys.
func loseLease(t *testing.T, c *cluster.Cluster) (rev int64) {
	t.Helper()
	grantLost(t, c)
	for i := range orphans {
		putLost(t, c, fmt.Sprint("orphan", i, strings.Repeat("x", 1000)))
	}
	rev = putLost(t, c, "owner")
	revokeLost(t, c)
	return rev
}

// useLostLeaseAgain grants the same ID again, and revokes it after one member has restarted. Every member must delete
// the key that was written with the new lease, and no other.
func useLostLeaseAgain(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	grantLost(t, c)
	putLost(t, c, "owner")
	c.WaitApplied()
	restarted := c.Follower()
	restarted.Stop()
	restarted.Restart()
	revokeLost(t, c)
	for _, m := range c.Members() {
		resp, err := m.Client().Get(t.Context(), "o", clientv3.WithPrefix())
		if err != nil || len(resp.Kvs) != orphans {
			t.Fatalf("%s has %d keys (%v), want %d", m.Name, len(resp.Kvs), err, orphans)
		}
		for _, kv := range resp.Kvs {
			if kv.Lease != 0 || string(kv.Value) != "v" {
				t.Fatalf("%s: %.8s has the value %q and the lease %d", m.Name, kv.Key, kv.Value, kv.Lease)
			}
		}
	}
}

// expiresEverywhere checks that the keys of the lost lease stay for its new TTL, and no longer.
func expiresEverywhere(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	want := func(keys int) {
		t.Helper()
		for _, m := range c.Members() {
			resp, err := m.Client().Get(t.Context(), "o", clientv3.WithPrefix())
			if err != nil || len(resp.Kvs) != keys {
				t.Fatalf("%s: %v, want %d keys: %.200v", m.Name, err, keys, resp)
			}
		}
	}
	restarted := c.Follower()
	restarted.Stop()
	restarted.Restart()
	time.Sleep(snapshot.RevivedTTL - time.Minute)
	want(orphans + 1)
	time.Sleep(2 * time.Minute)
	want(0)
}

func TestOnlineRestoreRevivesALostLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		rev := loseLease(t, c)
		result, err := c.Leader().Server().RestoreOnline(t.Context(), restore.Options{ToRevision: rev})
		if err != nil || result.LostLeases != orphans+1 {
			t.Fatalf("%+v, %v", result, err)
		}
		resp, err := c.Client().Get(t.Context(), "owner")
		if err != nil || len(resp.Kvs) != 1 || resp.Kvs[0].Lease != lostLease || resp.Kvs[0].ModRevision != rev {
			t.Errorf("the restored key: %v, %v", resp, err)
		}
		expiresEverywhere(t, c)
	})
}

// restoreWithLostLease returns three data directories, restored to a revision at which keys had the lost lease.
func restoreWithLostLease(t *testing.T) (dirs []string) {
	old, dir := cluster.Start(t, cluster.Members(1)), t.TempDir()
	rev, file := loseLease(t, old), filepath.Join(dir, "snapshot")
	old.Member(0).Snapshot(file)
	old.Member(0).Stop()
	founders := cluster.Founders(3)
	for i, m := range founders {
		dirs = append(dirs, filepath.Join(dir, m.Name))
		_, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
			SnapshotPath: file, Name: m.Name, DataDir: dirs[i], ToRevision: rev,
			InitialCluster: config.FormatInitialCluster(founders), InitialAdvertisePeerURLs: m.PeerURLs,
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return dirs
}

func TestRestoredDirectoriesReviveALostLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		expiresEverywhere(t, cluster.Start(t, cluster.DataDirs(restoreWithLostLease(t)...)))
	})
}

// Data that releases up to 0.12.0 have restored can have keys that name a lease which does not exist.
func TestMembersAgreeOnALostLeaseInRestoredDirectories(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dirs := restoreWithLostLease(t)
		for _, dir := range dirs {
			lose := backend.Op{Bucket: schema.Lease, Key: schema.LeaseKey(lostLease), Delete: true}
			if err := backend.Edit(filepath.Join(dir, "member", "snap", "db"), []backend.Op{lose}); err != nil {
				t.Fatal(err)
			}
		}
		useLostLeaseAgain(t, cluster.Start(t, cluster.DataDirs(dirs...)))
	})
}
