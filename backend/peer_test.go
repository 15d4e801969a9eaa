package backend

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// startEtcd runs a member of etcd on dir and returns a connection to it. The function stop ends the
// member.
func startEtcd(t *testing.T, dir string) (conn *grpc.ClientConn, stop func()) {
	t.Helper()
	m := proc.Single(t, proc.Peer(t, "etcd"), dir, "http://"+ports.Address(t))
	return m.Client().ActiveConnection(), m.Stop
}

// statusHash returns the hash that etcdutl reports for a file.
func statusHash(t *testing.T, path string) uint32 {
	t.Helper()
	out, err := exec.Command(proc.Peer(t, "etcdutl"), "snapshot", "status", path, "-w", "json").Output()
	must(t, err)
	var status struct{ Hash uint32 }
	must(t, json.Unmarshal(out, &status))
	return status.Hash
}

// TestAgainstEtcd compares our sizes and hashes with those of a real etcd member on the same file,
// before and after our defragmentation.
func TestAgainstEtcd(t *testing.T) {
	ctx := context.Background()
	dir := t.TempDir()
	conn, stop := startEtcd(t, dir)
	maintenance, kv := etcdpb.NewMaintenanceClient(conn), etcdpb.NewKVClient(conn)
	fresh, err := maintenance.Status(ctx, &etcdpb.StatusRequest{})
	must(t, err)
	// A new database usually has five pages. On a slow machine, etcd may write its first changes in
	// several commits, and each commit adds a page.
	if fresh.DbSize < 20480 || fresh.DbSize > 40960 || fresh.DbSizeInUse > fresh.DbSize || fresh.DbSizeInUse < 16384 {
		t.Errorf("a new etcd has %d bytes, %d in use, which differs from TestSizesOfFreshStore", fresh.DbSize, fresh.DbSizeInUse)
	}
	for i := range 2000 {
		_, err := kv.Put(ctx, &etcdpb.PutRequest{Key: fmt.Appendf(nil, "key%d", i%300), Value: make([]byte, i%500)})
		must(t, err)
	}
	_, err = kv.Compact(ctx, &etcdpb.CompactionRequest{Revision: 1500, Physical: true})
	must(t, err)
	want, err := maintenance.Hash(ctx, &etcdpb.HashRequest{})
	must(t, err)
	stop()

	path := filepath.Join(dir, "member", "snap", "db")
	checkFile(t, path)
	wantFile := statusHash(t, path)
	f, err := OpenFile(ctx, path)
	must(t, err)
	if got, err := f.Hash(ctx); err != nil || got != wantFile {
		t.Errorf("file hash %d, %v; etcdutl says %d", got, err, wantFile)
	}
	must(t, f.Close())
	b := open(t, Config{Path: path})
	before := b.Sizes()
	if got, err := b.Hash(ctx); err != nil || got != want.Hash {
		t.Errorf("hash %d, %v; etcd says %d", got, err, want.Hash)
	}
	_, err = b.Defrag(ctx, DefragOptions{})
	must(t, err)
	if got, err := b.Hash(ctx); err != nil || got != want.Hash {
		t.Errorf("hash after defragmenting %d, %v; etcd says %d", got, err, want.Hash)
	}
	ours := b.Sizes().File
	closeAndCheck(t, b)
	if got := statusHash(t, path); got != wantFile {
		t.Errorf("etcdutl says %d after defragmenting, %d before", got, wantFile)
	}
	must(t, exec.Command(proc.Peer(t, "etcdutl"), "defrag", "--data-dir", dir).Run())
	f, err = OpenFile(t.Context(), path)
	must(t, err)
	if theirs := f.Size(); ours > theirs+theirs/10 {
		t.Errorf("our defragmentation produced %d bytes, that of etcdutl %d (before: %d)", ours, theirs, before.File)
	}
	must(t, f.Close())

	conn, stop = startEtcd(t, dir) // etcd must be able to continue with the file
	got, err := etcdpb.NewKVClient(conn).Range(ctx, &etcdpb.RangeRequest{Key: []byte("key"), RangeEnd: []byte("kez"), CountOnly: true})
	must(t, err)
	if got.Count != 300 {
		t.Errorf("etcd finds %d keys of 300", got.Count)
	}
	stop()
}
