package adoption

import (
	"os/exec"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// TestRestoreSnapshotOfEtcd34 restores a snapshot of etcd 3.4, and starts a member from it. The snapshot is a database of etcd 3.5 from which
// the records that etcd 3.4 does not write were removed.
func TestRestoreSnapshotOfEtcd34(t *testing.T) {
	t.Parallel()
	old := proc.Start(t, proc.Peer(t, "etcd-3.5"), 1).Members[0]
	for _, value := range []string{"1", "2"} {
		if _, err := old.Client().Put(t.Context(), "k", value); err != nil {
			t.Fatal(err)
		}
	}
	before, err := old.Client().HashKV(t.Context(), old.ClientURL, 0)
	if err != nil {
		t.Fatal(err)
	}
	old.Stop()
	asOld("3.4.0")(t, old.DataDir)

	database := filepath.Join(old.DataDir, "member", "snap", "db")
	for _, tool := range []string{proc.Build(t, "upkeepctl"), proc.Peer(t, "etcdutl")} {
		dir, peerURL := filepath.Join(t.TempDir(), "restored"), "http://"+ports.Address(t)
		proc.Run(t, exec.Command(tool, "snapshot", "restore", database, "--skip-hash-check", "--name=m0", "--data-dir="+dir,
			"--initial-cluster=m0="+peerURL, "--initial-advertise-peer-urls="+peerURL, "--bump-revision=0"))
		m := proc.Single(t, proc.Build(t, "upkeep"), dir, peerURL)
		for range 2 {
			after, err := m.Client().HashKV(t.Context(), m.ClientURL, before.Header.Revision)
			if err != nil || after.Hash != before.Hash {
				t.Errorf("%s: the hash changed from %d to %v: %v", tool, before.Hash, after, err)
			}
			if _, err := m.Client().Put(t.Context(), "k", "later"); err != nil {
				t.Error(err)
			}
			m.Stop()
			m.Restart()
		}
	}
}

// asOld returns a function that changes the database of a stopped member: it removes the records that etcd 3.4 and earlier do not write, and
// sets the cluster version.
func asOld(version string) func(t *testing.T, dir string) {
	return func(t *testing.T, dir string) {
		update(t, dir, func(tx *bolt.Tx) error {
			for _, key := range []string{schema.MetaTerm, schema.MetaConfState, schema.MetaStorageVersion} {
				if err := tx.Bucket(schema.Meta.Bytes()).Delete([]byte(key)); err != nil {
					return err
				}
			}
			return tx.Bucket(schema.Cluster.Bytes()).Put([]byte(schema.ClusterVersion), []byte(version))
		})
	}
}
