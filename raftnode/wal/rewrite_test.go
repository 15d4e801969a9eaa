package wal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

var firstSegment = filepath.Join(testDir, segment{}.name())

// cachedDisk has a cache for the first segment, which behaves like that of Linux: after a failed sync, the data remains
// readable, but no later sync writes it.
type cachedDisk struct {
	*testfs.Mem
	lost    []cachedWrite // readable, but not on the disk
	dirty   []cachedWrite // waits for the next sync
	syncErr error         // the result of all syncs
	// beforeSync is called when the data of a sync is on its way to the disk. It may be nil.
	beforeSync func()
}

type cachedWrite struct {
	off  int64
	data []byte
}

type cachedFile struct {
	vfs.File
	disk *cachedDisk
}

func (d *cachedDisk) Open(name string) (vfs.File, error) { return d.OpenFile(name, os.O_RDONLY, 0) }

func (d *cachedDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.Mem.OpenFile(name, flag, perm)
	if err != nil || name != firstSegment {
		return f, err
	}
	return cachedFile{f, d}, nil
}

func (f cachedFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.dirty = append(f.disk.dirty, cachedWrite{off, append([]byte(nil), p...)})
	return len(p), nil
}

func (f cachedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	for _, w := range f.disk.lost {
		if from := max(off, w.off); from < min(off+int64(n), w.off+int64(len(w.data))) {
			copy(p[from-off:n], w.data[from-w.off:])
		}
	}
	return n, err
}

func (f cachedFile) Datasync() error { return f.Sync() }

func (f cachedFile) Sync() error {
	d, writes := f.disk, f.disk.dirty
	d.dirty = nil
	if d.syncErr != nil {
		d.lost = append(d.lost, writes...)
		return d.syncErr
	}
	for _, w := range writes {
		if _, err := f.File.WriteAt(w.data, w.off); err != nil {
			return err
		}
	}
	if d.beforeSync != nil {
		d.beforeSync()
	}
	return f.File.Sync()
}

var cachedOptions = Options{SegmentBytes: 1 << 20, NoFill: true}

func syncEntry(w *WAL, index uint64) error {
	return errors.Join(w.Append(nil, []*raftpb.Entry{entry(1, index, strings.Repeat("x", 5000))}, nil), w.Sync())
}

// afterFailedSync returns a log whose entries 1 and 2 are durable, and whose entry 3 is only in the cache. If marks is
// false, the log has none, like that of etcd.
func afterFailedSync(t *testing.T, marks bool) *cachedDisk {
	disk := &cachedDisk{Mem: testfs.NewMem()}
	w, err := create(disk, testDir, testMetadata, cachedOptions)
	must(t, err)
	for index := uint64(1); index <= 3; index++ {
		if index == 3 {
			disk.syncErr = syscall.EIO
		}
		w.marked = !marks
		if err := syncEntry(w, index); !errors.Is(err, disk.syncErr) {
			t.Fatalf("entry %d: %v", index, err)
		}
	}
	must(t, w.Close())
	disk.syncErr = nil
	return disk
}

func wantEntries(t *testing.T, disk vfs.FS, least int) {
	t.Helper()
	rec, err := Load(disk, testDir)
	must(t, err)
	if len(rec.Entries) < least {
		t.Fatalf("%d entries, want at least %d", len(rec.Entries), least)
	}
}

// All entries that a start recovers are durable, and so are the later ones.
func TestRecoveredEntriesAreDurableAfterAFailedSync(t *testing.T) {
	for _, test := range []struct {
		name    string
		marks   bool
		between func(*testing.T, *cachedDisk, *Recovered) // happens between Load and Open
	}{
		{name: "log of Upkeep", marks: true},
		{name: "log of etcd"},
		{"the kernel drops its cache", true, func(_ *testing.T, d *cachedDisk, _ *Recovered) { d.lost = nil }},
		{"the disk is full at first", true, func(t *testing.T, d *cachedDisk, rec *Recovered) {
			d.syncErr = syscall.ENOSPC
			if _, err := rec.Open(cachedOptions); !vfs.IsFull(err) {
				t.Fatalf("Open: %v, want ENOSPC", err)
			}
			d.syncErr = nil
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			disk := afterFailedSync(t, test.marks)
			rec, err := Load(disk, testDir)
			must(t, err)
			if test.between != nil {
				test.between(t, disk, rec)
			}
			w, err := rec.Open(cachedOptions)
			must(t, err)
			defer w.Close()
			wantEntries(t, disk.CrashClone(0), 3)
			must(t, syncEntry(w, 4))
			wantEntries(t, disk.CrashClone(0), 4)
		})
	}
}

// A power failure during a start loses no entry that was durable before.
func TestPowerMayFailWhileTheTailIsWrittenAgain(t *testing.T) {
	for _, marks := range []bool{true, false} {
		disk := afterFailedSync(t, marks)
		disk.beforeSync = func() {
			for seed := range int64(20) {
				wantEntries(t, disk.CrashClone(seed), 2)
			}
		}
		w, _, err := Open(disk, testDir, cachedOptions)
		must(t, err)
		must(t, w.Close())
	}
}

// The time of a start does not depend on the size of the segment.
func TestStartWritesOnlyTheLastSyncAgain(t *testing.T) {
	disk := afterFailedSync(t, true)
	failed := disk.lost[0]
	disk.syncErr = syscall.EIO // so that the writes of the start end up in disk.lost
	if _, _, err := Open(disk, testDir, cachedOptions); !errors.Is(err, syscall.EIO) {
		t.Fatalf("Open: %v, want EIO", err)
	}
	if again := disk.lost[1:]; len(again) != 1 || again[0].off != failed.off || len(again[0].data) != len(failed.data) {
		t.Errorf("%d writes, want one of %d bytes at offset %d", len(again), len(failed.data), failed.off)
	}
}
