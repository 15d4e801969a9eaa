package adoption

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
)

// TestRefuse starts Upkeep with directories that it cannot use. Upkeep must state the reason and leave every file
// unchanged.
func TestRefuse(t *testing.T) {
	t.Parallel()
	plain := proc.Start(t, proc.Peer(t, "etcd"), 1, "--snapshot-count=10")
	for i := range 40 {
		if _, err := plain.Client().Put(t.Context(), "k", fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	plain.Members[0].Stop()
	for _, c := range []struct {
		name   string
		change func(t *testing.T, dir string)
		want   string
	}{
		{"a newer cluster", put(schema.Cluster, schema.ClusterVersion, "3.8.0"), `is of version 3\.8\.0, and the newest .* is 3\.7\.0: downgrade`},
		{"a newer schema", put(schema.Meta, schema.MetaStorageVersion, "3.8.0"), `is of version 3\.8\.0, and the newest`},
		{"an older cluster", asOld("3.3.0"), `is of version 3\.3\.0, and the oldest .*etcd 3\.4 first`},
		{"no log", remove("member/wal"), `holds the log up to index \d+, but there is no log in .*/member/wal`},
		{"a database ahead", ahead, `is applied up to index 9999, but its log .* ends at \d+`},
		{"a database of another member", another, `does not know member [0-9a-f]+, to which the log .* belongs`},
		{"a proxy", mkdir("proxy"), `belongs to an etcd v2 proxy`},
		{"joint consensus", entry(raftpb.EntryConfChangeV2, twoChanges()), `entry \d+ of term \d+ cannot be applied: .*several members at once, by joint consensus`},
		{"an unknown request", entry(raftpb.EntryNormal, unknownRequest()), `entry \d+ .*a kind that this version does not know; start the member once with the program that wrote`},
		{"rubbish", entry(raftpb.EntryNormal, []byte("rubbish")), `entry \d+ of term \d+ cannot be applied: `},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			memberfiles.Copy(t, plain.Members[0].DataDir, dir)
			c.change(t, dir)
			refuses(t, plain.Members[0], dir, c.want)
		})
	}
}

// TestRefuseV2Keys checks that Upkeep refuses a directory with keys from the v2 API, in the log or in a snapshot,
// because they would be lost.
func TestRefuseV2Keys(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		count int
		want  string
	}{
		"in the log":  {10000, `the log .*keys of the v2 API.*delete them with etcd`},
		"in the snap": {5, `\.snap holds keys of the v2 API.*delete them with etcd`},
	} {
		t.Run(name, func(t *testing.T) {
			m := proc.Start(t, proc.Peer(t, "etcd-3.5"), 1, "--enable-v2", fmt.Sprintf("--snapshot-count=%d", c.count)).Members[0]
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, m.ClientURL+"/v2/keys/old", strings.NewReader(url.Values{"value": {"v"}}.Encode()))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			resp, err := http.DefaultClient.Do(req)
			if err != nil || resp.StatusCode != http.StatusCreated {
				t.Fatalf("%v, %v", resp, err)
			}
			resp.Body.Close()
			for range 20 {
				if _, err := m.Client().Put(t.Context(), "new", "v"); err != nil {
					t.Fatal(err)
				}
			}
			m.Stop()
			refuses(t, m, m.DataDir, c.want)
		})
	}
}

// refuses starts Upkeep with a directory, and with the peer URL of the given member. Upkeep must exit with a message
// that matches the pattern want, and must leave the directory unchanged.
func refuses(t *testing.T, like *proc.Member, dir, want string) {
	t.Helper()
	before := treeHash(t, dir)
	m := proc.Prepare(t, proc.Build(t, "upkeep"), "m0", dir, like.PeerURL)
	m.Launch()
	if code := m.WaitExit(); code != 1 {
		t.Errorf("exit code %d", code)
	}
	if out := m.Output(); !regexp.MustCompile(want).MatchString(out) || strings.Contains(out, "panic") {
		t.Errorf("want output that matches %s, got\n%s", want, out)
	}
	if after := treeHash(t, dir); after != before {
		t.Errorf("the directory was changed: before\n%s\nafter\n%s", before, after)
	}
}

// treeHash lists all files with their size, mode, modification time and hash.
func treeHash(t *testing.T, dir string) string {
	t.Helper()
	var list strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		var sum uint32
		if !d.IsDir() {
			sum = crc32.Checksum(bytes.TrimRight(memberfiles.Read(t, path), "\x00"), crc32.MakeTable(crc32.Castagnoli))
		}
		fmt.Fprintf(&list, "%s %v %d %s %x\n", path, info.Mode(), info.Size(), info.ModTime().Format("15:04:05.000000000"), sum)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return list.String()
}

// update changes the database of a stopped member.
func update(t *testing.T, dir string, fn func(tx *bolt.Tx) error) {
	t.Helper()
	db, err := bolt.Open(filepath.Join(dir, "member", "snap", "db"), 0o600, &bolt.Options{NoFreelistSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.Update(fn); err != nil {
		t.Fatal(err)
	}
}

func put(bucket schema.Bucket, key, value string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		update(t, dir, func(tx *bolt.Tx) error { return tx.Bucket(bucket.Bytes()).Put([]byte(key), []byte(value)) })
	}
}

func forgetPosition(t *testing.T, dir string) {
	update(t, dir, func(tx *bolt.Tx) error {
		return tx.Bucket(schema.Meta.Bytes()).Delete([]byte(schema.MetaConsistentIndex))
	})
}

func ahead(t *testing.T, dir string) {
	put(schema.Meta, schema.MetaConsistentIndex, string(schema.Uint64(9999)))(t, dir)
}

func another(t *testing.T, dir string) {
	update(t, dir, func(tx *bolt.Tx) error {
		bucket := tx.Bucket(schema.Members.Bytes())
		id, value := bucket.Cursor().First()
		value = append([]byte(nil), value...)
		if err := bucket.Delete(append([]byte(nil), id...)); err != nil {
			return err
		}
		return bucket.Put([]byte("77"), []byte(strings.Replace(string(value), `"id":`, `"id":119,"was":`, 1)))
	})
}

func remove(path string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		if err := os.RemoveAll(filepath.Join(dir, path)); err != nil {
			t.Fatal(err)
		}
	}
}

func mkdir(name string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

// entry returns a function that adds a committed entry to the log.
func entry(typ raftpb.EntryType, data []byte) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		log, recovered, err := wal.Open(vfs.OS{}, filepath.Join(dir, "member", "wal"))
		if err != nil {
			t.Fatal(err)
		}
		term := recovered.HardState.GetTerm()
		index := recovered.Snapshot.GetIndex() + uint64(len(recovered.Entries)) + 1
		hs := &raftpb.HardState{Term: new(term), Vote: new(recovered.HardState.GetVote()), Commit: new(index)}
		e := &raftpb.Entry{Type: typ.Enum(), Term: new(term), Index: new(index), Data: data}
		if err := log.Append(hs, []*raftpb.Entry{e}, nil); err != nil {
			t.Fatal(err)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// unknownRequest returns a request with an unknown field, as a later version of etcd may write it.
func unknownRequest() []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, 1400, protowire.BytesType), []byte("new"))
}

// twoChanges returns a membership change that adds one member and removes another.
func twoChanges() []byte {
	data, err := proto.Marshal(&raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{
		{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(77))}, {Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(78))},
	}})
	if err != nil {
		panic(err)
	}
	return data
}
