package snapshot

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// fixture builds a database like that of a server, entry by entry.
type fixture struct {
	t    testing.TB
	path string
	db   *bolt.DB
	rev  int64
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	f := &fixture{t: t, path: filepath.Join(t.TempDir(), "db"), rev: 1}
	db, err := bolt.Open(f.path, 0o600, &bolt.Options{NoFreelistSync: true, NoSync: true})
	must(t, err)
	f.db = db
	f.update(func(tx *bolt.Tx) error {
		for b := schema.Alarm; b <= schema.Meta; b++ {
			if _, err := tx.CreateBucket(b.Bytes()); err != nil {
				return err
			}
		}
		return nil
	})
	f.put(schema.Meta, schema.MetaStorageVersion, []byte("3.7.0"))
	f.put(schema.Meta, schema.MetaConfState, []byte(`{"voters":[5],"auto_leave":false}`))
	f.put(schema.Cluster, schema.ClusterVersion, []byte("3.7.0"))
	f.put(schema.Members, "5", []byte(`{"id":5,"peerURLs":["http://old:2380"],"name":"old"}`))
	f.put(schema.MembersRemoved, "6", []byte(schema.MemberRemoved))
	return f
}

func (f *fixture) update(fn func(*bolt.Tx) error) {
	f.t.Helper()
	must(f.t, f.db.Update(fn))
}

func (f *fixture) put(b schema.Bucket, key string, value []byte) {
	f.update(func(tx *bolt.Tx) error { return bucketOf(tx, b).Put([]byte(key), value) })
}

func (f *fixture) lease(id int64) {
	f.put(schema.Lease, string(schema.LeaseKey(id)), []byte{8, byte(id), 16, 100})
}

// set and del each create one revision.
func (f *fixture) set(key, value string, lease int64) {
	f.t.Helper()
	f.rev++
	kv := &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), ModRevision: f.rev, CreateRevision: 1, Version: 1, Lease: lease}
	encoded, err := kv.MarshalVT()
	must(f.t, err)
	f.put(schema.Key, string(revision.AppendKey(nil, revision.Revision{Main: f.rev}, false)), encoded)
}

func (f *fixture) del(key string) {
	f.t.Helper()
	f.rev++
	encoded, err := (&mvccpb.KeyValue{Key: []byte(key)}).MarshalVT()
	must(f.t, err)
	f.put(schema.Key, string(revision.AppendKey(nil, revision.Revision{Main: f.rev}, true)), encoded)
}

func (f *fixture) mark(name string, rev int64) {
	f.put(schema.Meta, name, revision.AppendKey(nil, revision.Revision{Main: rev}, false))
}

// snapshot closes the database, saves it as a snapshot file and returns the path of that file.
func (f *fixture) snapshot() string {
	f.t.Helper()
	must(f.t, f.db.Close())
	data, err := os.ReadFile(f.path)
	must(f.t, err)
	path := f.path + ".snapshot"
	must(f.t, os.WriteFile(path, withTrailer(data), 0o600))
	return path
}

func withTrailer(data []byte) []byte {
	sum := sha256.Sum256(data)
	return append(bytes.Clone(data), sum[:]...)
}

// historyFixture returns a database with 30 keys. They are created at revisions 2 to 31 and set again at 32 to 61. Keys
// with numbers divisible by 5 are deleted at 62 to 67. The history is compacted at 40.
func historyFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.lease(7)
	for round := range 2 {
		for i := range 30 {
			f.set(fmt.Sprintf("k%02d", i), fmt.Sprint(round), int64(7+i%2)*int64(1-round))
		}
	}
	for i := 0; i < 30; i += 5 {
		f.del(fmt.Sprintf("k%02d", i))
	}
	f.update(func(tx *bolt.Tx) error {
		for rev := int64(2); rev <= 10; rev++ { // the entries that a compaction at 40 deletes: k00 to k08 were set again at 32 to 40
			if err := bucketOf(tx, schema.Key).Delete(revision.AppendKey(nil, revision.Revision{Main: rev}, false)); err != nil {
				return err
			}
		}
		return nil
	})
	f.mark(schema.MetaScheduledCompaction, 40)
	f.mark(schema.MetaFinishedCompaction, 40)
	return f
}

// tree returns the contents of all files below dir.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		name, _ := filepath.Rel(dir, path)
		found[name] = string(content)
		return err
	})
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return found
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
