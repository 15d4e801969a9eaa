package apply

import (
	"errors"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// When there are no revisions left, all commands that may need one are refused. Others must still work.
func TestRevisionsAreUsedUp(t *testing.T) {
	db := filepath.Join(t.TempDir(), "db")
	before := newMachine(t, db)
	before.apply(
		&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 60}},
		&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a"), Lease: 7}},
	)
	batch := before.Backend.Begin()
	batch.Append(revision.AppendKey(nil, revision.Revision{Main: revision.Last - 1}, false), nil)
	batch.Commit(2, 1)
	before.Store.Close()
	if err := before.Backend.Close(); err != nil {
		t.Fatal(err)
	}
	m := newMachine(t, db)
	for _, test := range []struct {
		command string
		want    error
	}{
		{`put:{key:"b"}`, nil}, // uses the last revision
		{`put:{key:"b"}`, mvcc.ErrRevisionsUsedUp},
		{`delete_range:{key:"a"}`, mvcc.ErrRevisionsUsedUp},
		{`txn:{success:{request_put:{key:"b"}}}`, mvcc.ErrRevisionsUsedUp},
		{`lease_revoke:{ID:7}`, mvcc.ErrRevisionsUsedUp},
		{`range:{key:"b"}`, nil},
		{`lease_grant:{ID:8 TTL:60}`, nil},
		{`compaction:{revision:5}`, nil},
		{`alarm:{}`, nil},
	} {
		command := &pb.InternalRaftRequest{}
		if err := prototext.Unmarshal([]byte(test.command), command); err != nil {
			t.Fatal(err)
		}
		if result := m.apply(command)[0]; !errors.Is(result.Err, test.want) {
			t.Errorf("%s: %v, want %v", test.command, result.Err, test.want)
		}
		if m.Store.Revision() != revision.Last {
			t.Fatalf("%s: the store is at revision %d, want the last one", test.command, m.Store.Revision())
		}
	}
	// An online restore is refused too, because it needs a revision above those of the store and the snapshot.
	restore := &pb.InternalRaftRequest{OnlineRestore: &pb.OnlineRestoreRequest{}}
	if result := m.apply(restore)[0]; !errors.Is(result.Err, ErrRestoreRevision) {
		t.Errorf("online restore: got %v, want ErrRestoreRevision", result.Err)
	}
}
