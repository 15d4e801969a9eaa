package apply

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// scripted returns one entry for each script in testdata. It contains all commands of the script.
func scripted(tb testing.TB) [][]byte {
	var entries [][]byte
	err := filepath.WalkDir("testdata", func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if d.Name() == "fuzz" {
				return filepath.SkipDir
			}
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		entry := &pb.InternalRaftRequest{}
		for line := range strings.Lines(string(text)) {
			r := &pb.InternalRaftRequest{}
			if prototext.Unmarshal([]byte(line), r) == nil && r.SizeVT() > 0 {
				entry.Batch = append(entry.Batch, r)
			}
		}
		data, err := entry.MarshalVT()
		entries = append(entries, data)
		return err
	})
	if err != nil || len(entries) < 3 {
		tb.Fatalf("%d scripts: %v", len(entries), err)
	}
	return entries
}

// FuzzApply applies an arbitrary log entry. Each command must be applied or refused, and the database
// must have the same content after it was reopened.
func FuzzApply(f *testing.F) {
	for _, entry := range scripted(f) {
		f.Add(entry)
	}
	task := &schedulepb.Task{Kind: schedulepb.Kind_DEFRAG, Member: 1, Reason: "because"}
	for _, command := range []*pb.InternalRaftRequest{
		{Maintenance: &schedulepb.Command{Action: &schedulepb.Command_Begin{Begin: &schedulepb.Begin{Task: task}}}},
		{OnlineRestore: &pb.OnlineRestoreRequest{}},
		{DowngradeInfoSet: &pb.DowngradeInfoSetRequest{Enabled: true, Ver: "3.6.0"}},
		{ClusterVersionSet: &pb.ClusterVersionSetRequest{Ver: "3.7.0"}},
		{ClusterMemberAttrSet: &pb.ClusterMemberAttrSetRequest{Member_ID: 1, MemberAttributes: &pb.Attributes{Name: "m0"}}},
		{LeaseCheckpoint: &pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 1, Remaining_TTL: 3}}}},
		{Authenticate: &pb.InternalAuthenticateRequest{Name: "root", SimpleToken: "t"}},
	} {
		data, err := command.MarshalVT()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := &pb.InternalRaftRequest{}
		if r.UnmarshalVT(data) != nil || len(r.Batch) > 100 {
			return
		}
		commands := []*pb.InternalRaftRequest{r}
		if len(r.Batch) > 0 {
			commands = r.Batch
		}
		if slices.ContainsFunc(commands, putsNameless) {
			return
		}
		path := filepath.Join(t.TempDir(), "db")
		m := newMachine(t, path)
		m.addMember(t)
		m.apply(commands...)
		want := m.hash(t)
		m.Store.Close()
		if err := m.Backend.Close(); err != nil {
			t.Fatal(err)
		}
		again := newMachine(t, path)
		if got := again.hash(t); got != want || again.Auth.Revision() != m.Auth.Revision() ||
			again.Members.Version() != m.Members.Version() || again.Lessor.Len() != m.Lessor.Len() ||
			!proto.Equal(again.Schedule.Now(), m.Schedule.Now()) {
			t.Errorf("HashKV or other state differs after reopening the database: %+v, want %+v", got, want)
		}
		again.apply(commands...)
	})
}

// putsNameless reports whether r contains a put with an empty key. Members refuse such requests before they reach the log, so the test
// skips them. The store cannot store an empty key, because its tombstone would look like a revision without changes.
func putsNameless(r *pb.InternalRaftRequest) bool {
	return r.Put != nil && len(r.Put.Key) == 0 || r.Txn != nil && txnPutsNameless(r.Txn)
}

func txnPutsNameless(r *pb.TxnRequest) bool {
	return slices.ContainsFunc(slices.Concat(r.Success, r.Failure), func(op *pb.RequestOp) bool {
		put, txn := op.GetRequestPut(), op.GetRequestTxn()
		return put != nil && len(put.Key) == 0 || txn != nil && txnPutsNameless(txn)
	})
}

// addMember applies the membership change that adds member 1.
func (m *machine) addMember(t testing.TB) {
	t.Helper()
	change := membership.Change{Type: raftpb.ConfChangeAddNode, Member: membership.Member{ID: 1}}
	change.Member.PeerURLs = []string{"http://127.0.0.1:2380"}
	m.index++
	result := m.ApplyConfChange(m.index, 1, change.ConfChange(), func(bool) *raftpb.ConfState {
		return &raftpb.ConfState{Voters: []uint64{1}}
	})
	if result.Err != nil {
		t.Fatal(result.Err)
	}
}

func (m *machine) hash(t testing.TB) mvcc.HashKVResult {
	t.Helper()
	h, err := m.Store.HashKV(context.Background(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// FuzzStored opens a database with an arbitrary key and value. The member must either report the damage, or work without a panic.
func FuzzStored(f *testing.F) {
	template := filepath.Join(f.TempDir(), "db")
	m := newMachine(f, template)
	m.addMember(f)
	for _, entry := range scripted(f) {
		r := &pb.InternalRaftRequest{}
		if err := r.UnmarshalVT(entry); err != nil {
			f.Fatal(err)
		}
		m.apply(r.Batch...)
	}
	m.Store.Close()
	if err := m.Backend.Close(); err != nil {
		f.Fatal(err)
	}
	content, err := os.ReadFile(template)
	if err != nil {
		f.Fatal(err)
	}
	seedsOf(f, template)
	f.Fuzz(func(t *testing.T, bucket byte, key, value []byte) {
		path := filepath.Join(t.TempDir(), "db")
		if len(key) == 0 {
			return
		}
		write(t, path, content, schema.Bucket(bucket%byte(schema.Upkeep+1)), key, value)
		m, err := openMachine(t, path)
		if err != nil {
			return
		}
		m.use(t)
	})
}

// seedsOf adds the keys and values in a database file as seeds.
func seedsOf(f *testing.F, path string) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		f.Fatal(err)
	}
	defer db.Close()
	err = db.View(func(tx *bbolt.Tx) error {
		for b := schema.Alarm; b <= schema.Upkeep; b++ {
			bucket := tx.Bucket(b.Bytes())
			if bucket == nil {
				continue
			}
			cursor := bucket.Cursor()
			for k, v := cursor.First(); k != nil; k, v = cursor.Next() {
				f.Add(byte(b), append([]byte{}, k...), append([]byte{}, v...))
			}
		}
		return nil
	})
	if err != nil {
		f.Fatal(err)
	}
}

func write(t *testing.T, path string, content []byte, b schema.Bucket, key, value []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists(b.Bytes())
		if err != nil {
			return err
		}
		return bucket.Put(key, value)
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// use reads all parts of the loaded state, and changes some of them.
func (m *machine) use(t *testing.T) {
	_, _ = m.Store.HashKV(t.Context(), 0)
	_, _ = Range(t.Context(), m.Store, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	m.Members.ConfState()
	m.Schedule.Now()
	for _, user := range []string{"root", "ann", "bob"} {
		m.apply(&pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{Name: user, SimpleToken: "t." + user}})
	}
	m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a"), Value: []byte("new"), PrevKv: true}},
		&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}},
		&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 7}},
		&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: m.Store.Revision()}},
		&pb.InternalRaftRequest{RetentionSample: &pb.RetentionSampleRequest{TimeUnixNano: 1 << 60}},
		&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_NOSPACE}})
}
