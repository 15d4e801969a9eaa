package wal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

func startPeer(t *testing.T, dataDir, peerURL string) *proc.Member {
	t.Helper()
	return proc.Single(t, proc.Peer(t, "etcd"), dataDir, peerURL, "--unsafe-no-fsync")
}

func call(t *testing.T, p *proc.Member, path, body string) map[string]any {
	t.Helper()
	_, text := proc.Post(t, p.ClientURL+path, "application/json", body)
	var out map[string]any
	must(t, json.Unmarshal([]byte(text), &out))
	return out
}

// TestPeerRoundTrip reads a log that etcd has written, appends entries to it, and checks that etcd can continue with it.
func TestPeerRoundTrip(t *testing.T) {
	dataDir := filepath.Join(t.TempDir(), "d")
	peerURL := "http://" + ports.Address(t)
	p := startPeer(t, dataDir, peerURL)
	for i := range 20 {
		call(t, p, "/v3/kv/put", fmt.Sprintf(`{"key":"Zm9v","value":"%s"}`, strings.Repeat("YmFy", i)))
	}
	p.Stop()

	walDir := filepath.Join(dataDir, "member", "wal")
	original, err := vfs.ReadFile(vfs.OS{}, filepath.Join(walDir, segment{}.name()))
	must(t, err)
	reencodes(t, walDir, original)

	w, rec, err := Open(vfs.OS{}, walDir)
	must(t, err)
	if rec.Repaired != "" {
		t.Fatalf("repaired what etcd had closed: %s", rec.Repaired)
	}
	if n := len(rec.Entries); n < 23 || rec.HardState.GetCommit() != uint64(n) {
		t.Fatalf("%d entries, state %v", n, rec.HardState)
	}
	last := rec.Entries[len(rec.Entries)-1]
	commit := last.GetIndex()
	for range 3 { // each sync adds a crc record in the middle of the segment
		commit++
		req := &pb.InternalRaftRequest{
			Header: &pb.RequestHeader{ID: 1<<60 + commit},
			Put:    &pb.PutRequest{Key: fmt.Appendf(nil, "ours-%d", commit), Value: []byte("v")},
		}
		data, err := req.MarshalVT()
		must(t, err)
		ent := &raftpb.Entry{Term: new(last.GetTerm()), Index: new(commit), Data: data}
		hs := &raftpb.HardState{Term: new(last.GetTerm()), Vote: new(rec.HardState.GetVote()), Commit: new(commit)}
		must(t, w.Append(hs, []*raftpb.Entry{ent}, nil))
		must(t, w.Sync())
	}
	must(t, w.Close())

	p = startPeer(t, dataDir, peerURL)
	if got := call(t, p, "/v3/kv/range", `{"key":"b3Vycw==","range_end":"b3VydA==","count_only":true}`); got["count"] != "3" {
		t.Fatalf("etcd sees %v of the entries appended\n%s", got, p.Output())
	}
	call(t, p, "/v3/kv/put", `{"key":"Zm9v","value":"YmFy"}`)
	p.Stop()
	if rec, err = Load(vfs.OS{}, walDir); err != nil || rec.HardState.GetCommit() <= commit || rec.Repaired != "" {
		t.Fatalf("after etcd went on: %v %+v", err, rec)
	}
}

// reencodes decodes a log of etcd, and checks that the encoder produces the same bytes again.
func reencodes(t *testing.T, walDir string, original []byte) {
	t.Helper()
	e := &encoder{}
	c := &collector{}
	_, err := Read(vfs.OS{}, walDir, func(r Record) error {
		if r.Type == TypeEntry {
			if err := c.record(r); err != nil {
				return err
			}
			e.entry(c.log.ents[len(c.log.ents)-1])
			return nil
		}
		if r.Type == TypeState {
			if err := c.record(r); err != nil {
				return err
			}
			e.state(c.state)
			return nil
		}
		if r.Type == TypeCRC {
			e.crcRecord()
			return nil
		}
		e.record(r.Type, r.Data, nil)
		return nil
	})
	must(t, err)
	if !bytes.Equal(e.buf, original[:len(e.buf)]) {
		t.Fatalf("encoded differently:\n%x\n%x", e.buf, original[:len(e.buf)])
	}
}

// TestPeerBootstrapBytes checks that a new log begins with the same bytes as a new log of etcd.
func TestPeerBootstrapBytes(t *testing.T) {
	peerURL := "http://" + ports.Address(t)
	stockDir := filepath.Join(t.TempDir(), "stock")
	p := startPeer(t, stockDir, peerURL)
	p.Stop()
	var members []BootstrapMember
	var md *walpb.Metadata
	c := &collector{}
	_, err := Read(vfs.OS{}, filepath.Join(stockDir, "member", "wal"), func(r Record) error { return c.record(r) })
	must(t, err)
	md = c.metadata
	cc := decodeConfChange(t, c.log.ents[0])
	members = append(members, BootstrapMember{ID: cc.GetNodeId(), Context: cc.GetContext()})

	dataDir := filepath.Join(t.TempDir(), "ours")
	walDir := filepath.Join(dataDir, "member", "wal")
	must(t, os.MkdirAll(walDir, 0o700))
	must(t, os.MkdirAll(filepath.Join(dataDir, "member", "snap"), 0o700))
	must(t, Bootstrap(vfs.OS{}, walDir, md, BootstrapState{Members: members}))
	ours, err := vfs.ReadFile(vfs.OS{}, filepath.Join(walDir, segment{}.name()))
	must(t, err)
	stock, err := vfs.ReadFile(vfs.OS{}, filepath.Join(stockDir, "member", "wal", segment{}.name()))
	must(t, err)
	if !bytes.Equal(ours, stock[:len(ours)]) {
		t.Fatalf("the first records differ:\n%x\n%x", ours, stock[:len(ours)])
	}
}
