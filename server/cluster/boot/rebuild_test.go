package boot

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
)

// TestReadmissionContinues loads the log of a member whose readmission was interrupted while it removed the files of the log.
func TestReadmissionContinues(t *testing.T) {
	b := New(Options{Config: &config.Config{DataDir: t.TempDir()}, Logger: zap.NewNop()})
	if err := wal.Bootstrap(vfs.OS{}, b.dir.WAL, &walpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(2))}, wal.BootstrapState{}); err != nil {
		t.Fatal(err)
	}
	w, _, err := wal.Open(vfs.OS{}, b.dir.WAL, wal.Options{SegmentBytes: 1 << 10})
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(5) {
		e := &raftpb.Entry{Term: new(uint64(1)), Index: new(i + 1), Data: []byte(strings.Repeat("x", 1<<10))}
		if err := errors.Join(w.Append(nil, []*raftpb.Entry{e}, nil), w.Sync()); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	segments, err := wal.Files(vfs.OS{}, b.dir.WAL)
	if err != nil || len(segments) < 3 {
		t.Fatalf("%d segments, %v", len(segments), err)
	}
	for _, s := range segments {
		if err := os.Remove(filepath.Join(b.dir.WAL, s.Name)); err != nil {
			t.Fatal(err)
		}
		r := &rebuild{dir: b.dir, note: Note{Readmit: 1, Cluster: 2}}
		if err := r.loadLog(); err != nil || r.clusterID != 2 {
			t.Errorf("without the segments up to %s: cluster %x, %v", s.Name, r.clusterID, err)
		}
	}
	if err := (&rebuild{dir: b.dir}).loadLog(); err == nil {
		t.Error("a member that is not readmitted continues without a log")
	}
}

// TestReadmittedByEarlierRelease: earlier releases leave the ID of the previous log next to the database when they readmit a member. Any other
// log without an ID does not belong to the database.
func TestReadmittedByEarlierRelease(t *testing.T) {
	b := New(Options{Config: &config.Config{DataDir: t.TempDir()}, Logger: zap.NewNop()})
	renew := func(member uint64, state wal.BootstrapState) error {
		t.Helper()
		err := errors.Join(os.RemoveAll(b.dir.WAL), os.MkdirAll(b.dir.Snap, DirMode))
		metadata := &walpb.Metadata{NodeID: &member, ClusterID: new(uint64(2))}
		if err = errors.Join(err, wal.Bootstrap(vfs.OS{}, b.dir.WAL, metadata, state)); err != nil {
			t.Fatal(err)
		}
		log, err := wal.Load(vfs.OS{}, b.dir.WAL)
		if err != nil {
			t.Fatal(err)
		}
		return b.checkLogID(log)
	}
	if err := renew(1, wal.BootstrapState{Database: b.dir.Snap}); err != nil {
		t.Error(err)
	}
	if err := renew(3, wal.BootstrapState{}); err != nil {
		t.Errorf("after a readmission by an earlier release: %v", err)
	}
	if err := renew(1, wal.BootstrapState{}); !errors.Is(err, errOtherHistory) {
		t.Errorf("with an older log of the same member: %v", err)
	}
}
