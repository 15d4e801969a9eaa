package wal

import (
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// scarce is a disk on which only a limited number of files can be open at the same time.
type scarce struct {
	vfs.FS
	free atomic.Int64
}

type scarceFile struct {
	vfs.File
	disk *scarce
}

func (f scarceFile) Close() error {
	f.disk.free.Add(1)
	return f.File.Close()
}

func (s *scarce) take() error {
	if s.free.Add(-1) < 0 {
		s.free.Add(1)
		return syscall.EMFILE
	}
	return nil
}

func (s *scarce) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if err := s.take(); err != nil {
		return nil, err
	}
	f, err := s.FS.OpenFile(name, flag, perm)
	if err != nil {
		s.free.Add(1)
		return nil, err
	}
	return scarceFile{f, s}, nil
}

func (s *scarce) Create(name string) (vfs.File, error) {
	if err := s.take(); err != nil {
		return nil, err
	}
	f, err := s.FS.Create(name)
	if err != nil {
		s.free.Add(1)
		return nil, err
	}
	return scarceFile{f, s}, nil
}

func (s *scarce) SyncDir(name string) error {
	if err := s.take(); err != nil {
		return err
	}
	defer s.free.Add(1)
	return s.FS.SyncDir(name)
}

// TestFewDescriptors checks that the log can start new segments if only two files can be open: the current segment and the next one.
func TestFewDescriptors(t *testing.T) {
	disk := &scarce{FS: testfs.NewMem()}
	must(t, Bootstrap(disk.FS, "wal", &walpb.Metadata{}, BootstrapState{}))
	rec, err := Load(disk.FS, "wal")
	must(t, err)
	rec.end.fs = disk
	disk.free.Store(2)
	w, err := rec.Open(Options{SegmentBytes: 4096})
	must(t, err)
	const entries = 1000
	for i := range uint64(entries) {
		must(t, w.Append(nil, []*raftpb.Entry{entry(1, i+1, strings.Repeat("d", 500))}, nil))
		if err := w.Sync(); err != nil {
			t.Fatalf("entry %d, segment %d: %v", i+1, w.Segments(), err)
		}
	}
	if w.Segments() < 20 {
		t.Errorf("%d segments", w.Segments())
	}
	must(t, w.Close())
	if rec, err = Load(disk.FS, "wal"); err != nil || len(rec.Entries) != entries {
		t.Errorf("%d of %d entries were found, %v", len(rec.Entries), entries, err)
	}
}
