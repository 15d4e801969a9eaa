package simulation

import (
	"fmt"

	bolt "go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// checkCompacted checks that the last finished compaction has left nothing behind in the file of a stopped member. No
// client can see such remains, and the hashes agree if all members have them.
func (r *run) checkCompacted(m *cluster.Member) {
	r.t.Helper()
	db, err := bolt.Open(m.DatabaseFile(), 0o600, &bolt.Options{ReadOnly: true})
	r.must(err)
	defer db.Close()
	if err := db.View(findRemains); err != nil {
		r.t.Fatalf("the database of %s: %v", m.Name, err)
	}
}

// findRemains returns an error if a key has several changes before the compacted revision, or a deletion.
func findRemains(tx *bolt.Tx) error {
	record := tx.Bucket(schema.Meta.Bytes()).Get([]byte(schema.MetaFinishedCompaction))
	if record == nil {
		return nil
	}
	compacted, _, err := revision.ParseKey(record)
	if err != nil {
		return err
	}
	kept := map[string]bool{}
	return tx.Bucket(schema.Key.Bytes()).ForEach(func(k, v []byte) error {
		rev, deletion, err := revision.ParseKey(k)
		if err != nil || rev.Main >= compacted.Main || len(v) == 0 { // a restore leaves an entry without a value
			return err
		}
		var pair mvccpb.KeyValue
		if err := proto.Unmarshal(v, &pair); err != nil {
			return err
		}
		if deletion || kept[string(pair.Key)] {
			return fmt.Errorf("the compaction at %d has left old changes of %s, up to %v", compacted.Main, pair.Key, rev)
		}
		kept[string(pair.Key)] = true
		return nil
	})
}
