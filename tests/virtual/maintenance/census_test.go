package maintenance

import (
	"path/filepath"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// elementBytes is the space that bbolt needs for a pair besides its key and its value.
const elementBytes = 16

// census reads every pair in a snapshot of a member, and returns the sizes of its data and of its history. It shares no
// code with the account that it judges.
func census(t *testing.T, m *cluster.Member) (data, history int64) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "snapshot")
	m.Snapshot(path)
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	current := map[string]int64{}
	err = db.View(func(tx *bolt.Tx) error {
		for _, bucket := range []schema.Bucket{schema.Lease, schema.AuthUsers, schema.AuthRoles} {
			for k, v := range pairsOf(tx.Bucket(bucket.Bytes())) {
				data += int64(elementBytes + len(k) + len(v))
			}
		}
		for k, v := range pairsOf(tx.Bucket(schema.Key.Bytes())) {
			if len(v) == 0 { // a restore has raised the revision
				continue
			}
			var kv mvccpb.KeyValue
			if err := kv.UnmarshalVT(v); err != nil {
				return err
			}
			size := int64(elementBytes + len(k) + len(v))
			history += current[string(kv.Key)]
			current[string(kv.Key)] = size
			if len(k) > schema.RevisionBytes { // a tombstone
				history += size
				delete(current, string(kv.Key))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range current {
		data += size
	}
	return data, history
}

func pairsOf(b *bolt.Bucket) func(yield func(k, v []byte) bool) {
	return func(yield func(k, v []byte) bool) {
		c := b.Cursor()
		for k, v := c.First(); k != nil && yield(k, v); {
			k, v = c.Next()
		}
	}
}

// checkAccount fails the test unless the account of a member equals the census.
func checkAccount(t *testing.T, m *cluster.Member, when string) {
	t.Helper()
	data, history := census(t, m)
	if a := m.Server().Figures().Account; a.Data != data || a.History != history {
		t.Errorf("%s, %s counts %d bytes of data and %d of history; the census finds %d and %d",
			when, m.Name, a.Data, a.History, data, history)
	}
}

// settled returns the figures of a member after its compaction has ended, and its changes are in the file.
func settled(t *testing.T, m *cluster.Member) *schedulepb.Figures {
	t.Helper()
	for range 100 {
		time.Sleep(2 * time.Second)
		if f := m.Server().Figures(); len(f.Jobs) == 0 {
			return f
		}
	}
	t.Fatalf("%s does not come to rest: %v", m.Name, m.Server().Figures())
	return nil
}

// checkPrediction fails the test unless a predicted size is right within 3 %, and a few pages.
func checkPrediction(t *testing.T, when string, predicted, real int64) {
	t.Helper()
	if max(predicted-real, real-predicted) > real*3/100+48<<10 {
		t.Errorf("%s, the file needs %d bytes, and %d were predicted", when, real, predicted)
	}
}
