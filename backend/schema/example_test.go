package schema_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// The example prints the database after a few log entries. Bytes that are not text are printed in hexadecimal.
func Example() {
	dir, err := os.MkdirTemp("", "schema")
	check(err)
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "db")
	db, err := backend.Open(backend.Config{Path: path})
	check(err)
	store, err := mvcc.Open(db, mvcc.Config{})
	check(err)
	leases, err := lease.Open(db, lease.Config{})
	check(err)
	cluster, alarms := membership.New(1, 1), &quota.Alarms{}

	entry := db.Begin()
	b := membership.Member{ID: 0xb, PeerURLs: []string{"http://b:2380"}}
	cluster.Apply(entry, membership.Change{Type: raftpb.ConfChangeAddNode, Member: b})
	cluster.SetVersion(entry, "3.7.0")
	entry.Commit(5, 2) // index 5, term 2

	entry = db.Begin()
	_, err = leases.Grant(entry, 7, 60)
	check(err)
	entry.Commit(6, 2)

	entry = db.Begin()
	put := store.Begin(entry)
	put.Put([]byte("a"), []byte("1"), 7)
	put.End() // revision 2
	entry.Commit(7, 2)

	entry = db.Begin()
	txn := store.Begin(entry)
	txn.Put([]byte("b"), []byte("1"), 0)
	txn.DeleteRange([]byte("a"), nil)
	txn.End() // revision 3
	entry.Commit(8, 2)

	entry = db.Begin()
	compacted, err := store.Compact(entry, 2)
	check(err)
	alarms.Activate(entry, quota.Alarm{Member: b.ID, Type: pb.AlarmType_NOSPACE})
	entry.Commit(9, 2)
	<-compacted

	check(db.Flush(context.Background()))
	leases.Close()
	store.Close()
	check(db.Close())

	// The values in bucket `key` are encoded messages. The first one is mvccpb.KeyValue{Key: a,
	// CreateRevision: 2, ModRevision: 2, Version: 1, Value: 1, Lease: 7}.
	file, err := backend.OpenFile(context.Background(), path)
	check(err)
	for bucket := range schema.BucketCount {
		check(file.Scan(bucket, nil, nil, func(k, v []byte) error {
			_, err := fmt.Printf("%-8s %-37s %s\n", bucket, readable(k), readable(v))
			return err
		}))
	}
	check(file.Close())
	// Output:
	// alarm    080b1001                              empty
	// cluster  clusterVersion                        3.7.0
	// key      00000000000000025f0000000000000000    0a01611002180220012a01313007
	// key      00000000000000035f0000000000000000    0a01621003180320012a0131
	// key      00000000000000035f000000000000000174  0a0161
	// lease    0000000000000007                      0807103c
	// members  b                                     {"id":11,"peerURLs":["http://b:2380"]}
	// meta     consistent_index                      0000000000000009
	// meta     finishedCompactRev                    00000000000000025f0000000000000000
	// meta     scheduledCompactRev                   00000000000000025f0000000000000000
	// meta     term                                  0000000000000002
}

func readable(b []byte) string {
	if len(b) == 0 {
		return "empty"
	}
	if strings.ContainsFunc(string(b), func(r rune) bool { return r < ' ' || r > '~' }) {
		return fmt.Sprintf("%x", b)
	}
	return string(b)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
