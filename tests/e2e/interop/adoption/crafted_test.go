package adoption

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
)

// TestAdoptRareEntries adds a lease checkpoint and other requests to the log of etcd. Each of them has an unknown
// field, as a newer client may send it. Upkeep must apply the requests and ignore this field, as etcd does. etcd itself
// writes lease checkpoints only every five minutes, and only with the flags below.
func TestAdoptRareEntries(t *testing.T) {
	t.Parallel()
	gates := []string{"--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true"}
	for program, flags := range map[string][]string{
		"etcd-3.5": {"--experimental-enable-lease-checkpoint", "--experimental-enable-lease-checkpoint-persist"},
		"etcd-3.6": gates,
		"etcd":     gates,
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			c := proc.Start(t, proc.Peer(t, program), 1, flags...)
			m, client := c.Members[0], c.Client()
			lease, err := client.Grant(t.Context(), 5000)
			if err != nil {
				t.Fatal(err)
			}
			for _, key := range []string{"a", "b", "a"} {
				if _, err := client.Put(t.Context(), key, "v"); err != nil {
					t.Fatal(err)
				}
			}
			m.Stop()
			for _, command := range []*etcdserverpb.InternalRaftRequest{
				{Put: &etcdserverpb.PutRequest{Key: []byte("later"), Value: []byte("v"), Lease: int64(lease.ID)}},
				{LeaseCheckpoint: &etcdserverpb.LeaseCheckpointRequest{Checkpoints: []*etcdserverpb.LeaseCheckpoint{{ID: int64(lease.ID), Remaining_TTL: 100}}}},
				{DeleteRange: &etcdserverpb.DeleteRangeRequest{Key: []byte("b")}},
			} {
				entry(raftpb.EntryNormal, withUnknown(t, command))(t, m.DataDir)
			}
			own := m.DataDir
			copied := filepath.Join(t.TempDir(), "copy")
			memberfiles.Copy(t, own, copied)
			var hashes []uint32
			for _, run := range []*proc.Member{
				proc.Prepare(t, proc.Peer(t, program), "m0", copied, m.PeerURL, flags...),
				proc.Prepare(t, proc.Build(t, "upkeep"), "m0", own, m.PeerURL, gates...),
				// Start Upkeep again, with the database that its first start has written.
				proc.Prepare(t, proc.Build(t, "upkeep"), "m0", own, m.PeerURL, gates...),
			} {
				run.Restart()
				left, err := run.Client().TimeToLive(t.Context(), lease.ID)
				if err != nil || left.TTL <= 0 || left.TTL > 100 || left.GrantedTTL != 5000 {
					t.Errorf("the lease has a remaining TTL of %d s of %d s: %v", left.TTL, left.GrantedTTL, err)
				}
				h, err := run.Client().HashKV(t.Context(), run.ClientURL, 0)
				if err != nil {
					t.Fatal(err)
				}
				hashes = append(hashes, h.Hash)
				run.Stop()
			}
			if hashes[0] != hashes[1] || hashes[0] != hashes[2] {
				t.Errorf("the hashes differ: %d", hashes)
			}
		})
	}
}

// withUnknown encodes a command and adds an unknown field to its request.
func withUnknown(t *testing.T, command *etcdserverpb.InternalRaftRequest) []byte {
	t.Helper()
	data, err := command.MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	number, _, n := protowire.ConsumeTag(data)
	inner, _ := protowire.ConsumeBytes(data[n:])
	inner = protowire.AppendVarint(protowire.AppendTag(slices.Clone(inner), 1400, protowire.VarintType), 7)
	out := protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), inner)
	header, err := (&etcdserverpb.InternalRaftRequest{Header: &etcdserverpb.RequestHeader{ID: 9}}).MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	return append(out, header...)
}

// TestAdoptSecondForm checks that Upkeep applies a membership change in the format ConfChangeV2. etcd writes only the
// older format ConfChange.
func TestAdoptSecondForm(t *testing.T) {
	t.Parallel()
	m := proc.Start(t, proc.Peer(t, "etcd"), 1).Members[0]
	m.Stop()
	change := membership.Change{Type: raftpb.ConfChangeAddLearnerNode, Member: membership.Member{ID: 77}}
	change.Member.PeerURLs, change.Member.IsLearner = []string{"http://127.0.0.1:1"}, true
	cc := change.ConfChange()
	data, err := proto.Marshal(&raftpb.ConfChangeV2{Context: cc.Context, Changes: []*raftpb.ConfChangeSingle{
		{Type: cc.Type, NodeId: cc.NodeId}}})
	if err != nil {
		t.Fatal(err)
	}
	entry(raftpb.EntryConfChangeV2, data)(t, m.DataDir)
	m.Replace(proc.Build(t, "upkeep"), m.DataDir)
	for range 2 {
		m.Restart()
		list, err := m.Client().MemberList(t.Context())
		if err != nil || len(list.Members) != 2 || !slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return m.ID == 77 && m.IsLearner }) {
			t.Errorf("members %v, %v", list, err)
		}
		m.Stop()
	}
}

// TestAdoptWithoutDatabase checks that Upkeep rebuilds a missing or damaged database from the log. This must work even
// if etcd has taken raft snapshots, as long as the log still has every entry.
func TestAdoptWithoutDatabase(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(t *testing.T, dir string){"gone": remove("member/snap/db"), "no position": forgetPosition} {
		t.Run(name, func(t *testing.T) {
			c := proc.Start(t, proc.Peer(t, "etcd"), 1, "--snapshot-count=10")
			m, acknowledged := c.Members[0], writeMuch(t, c)
			before, err := c.Client().HashKV(t.Context(), m.ClientURL, 0)
			if err != nil {
				t.Fatal(err)
			}
			m.Stop()
			harm(t, m.DataDir)
			m.Replace(proc.Build(t, "upkeep"), m.DataDir)
			m.Restart()
			after, err := c.Client().HashKV(t.Context(), m.ClientURL, 0)
			if err != nil || after.Hash != before.Hash || after.Header.Revision != before.Header.Revision || len(acknowledged) == 0 {
				t.Errorf("the member had %+v and now has %+v: %v", before, after, err)
			}
		})
	}
}

// writeMuch writes with many concurrent clients, so that Upkeep can combine several requests in one log entry. It
// returns the acknowledged value of each key.
func writeMuch(t *testing.T, c *proc.Cluster) map[string]string {
	t.Helper()
	client := c.Client()
	acknowledged := map[string]string{}
	var mu sync.Mutex
	var writers sync.WaitGroup
	for i := range 30 {
		writers.Go(func() {
			key := fmt.Sprint("key-", i)
			for n := range 8 {
				if _, err := client.Put(t.Context(), key, fmt.Sprint(n)); err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				acknowledged[key] = fmt.Sprint(n)
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	return acknowledged
}

// TestMigrateKilled kills three members right after many concurrent writes, and changes them back to etcd. All
// acknowledged writes must exist in etcd.
func TestMigrateKilled(t *testing.T) {
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3)
	acknowledged := writeMuch(t, c)
	c.Kill()
	migrateAll(t, c, "3.7")
	for _, m := range c.Members {
		m.Replace(proc.Peer(t, "etcd"), m.DataDir)
	}
	c.Restart()
	resp, err := c.Client().Get(context.Background(), "\x00", clientv3.WithFromKey())
	if err != nil || len(resp.Kvs) != len(acknowledged) {
		t.Fatalf("etcd has only %d of %d keys: %v", len(resp.Kvs), len(acknowledged), err)
	}
	for _, kv := range resp.Kvs {
		if acknowledged[string(kv.Key)] != string(kv.Value) {
			t.Errorf("%s is %q, want the acknowledged value %q", kv.Key, kv.Value, acknowledged[string(kv.Key)])
		}
	}
}
