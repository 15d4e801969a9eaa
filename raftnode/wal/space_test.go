package wal

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// meteredDisk returns the options for a log on a disk of the given size that contains no other files.
func meteredDisk(fsys vfs.FS, size int64) Options {
	return Options{NoSync: true, FreeBytes: func(dir string) (int64, error) {
		files, err := fsys.ReadDir(dir)
		free := size
		for _, f := range files {
			if info, err := f.Info(); err == nil {
				free -= info.Size()
			}
		}
		return free, err
	}}
}

// appendUntil appends entries of 100 KiB with the indexes from first to last, and syncs after each.
func appendUntil(t *testing.T, w *WAL, first, last uint64) {
	t.Helper()
	for i := first; i <= last; i++ {
		must(t, w.Append(hardState(1, 0, i), []*raftpb.Entry{entry(1, i, strings.Repeat("x", 100<<10))}, nil))
		must(t, w.Sync())
	}
}

// On a small disk, the log uses small segments. Before the disk is full, it deletes the segments that only other members need.
func TestSmallDisk(t *testing.T) {
	const diskBytes = 100 << 20
	fsys := testfs.NewMem()
	must(t, Bootstrap(fsys, testDir, testMetadata, BootstrapState{}))
	options := meteredDisk(fsys, diskBytes)
	w, _, err := Open(fsys, testDir, options)
	must(t, err)
	w.Keep(0, math.MaxInt64)
	const entries = 3000
	for i := uint64(1); i <= entries; i += 10 {
		appendUntil(t, w, i, i+9)
		must(t, w.Release(i))
		if free, _ := options.FreeBytes(testDir); free < diskBytes/3 {
			t.Fatalf("%d bytes are free after entry %d", free, i+9)
		}
	}
	if size := w.SegmentBytes(); size < 1<<20 || size > diskBytes/16 {
		t.Errorf("segments of %d bytes", size)
	}
	if w.Spared() < diskBytes/4 {
		t.Errorf("only %d bytes are kept for other members", w.Spared())
	}
	next := uint64(entries - 100)
	must(t, w.ReadFrom(next).Read(func(ents []*raftpb.Entry) error {
		next += uint64(len(ents))
		return nil
	}))
	if next != entries+1 {
		t.Errorf("the last entry read is %d", next-1)
	}
	must(t, w.Close())
}

// If a log is moved from a large disk to a small one, it releases the space that was allocated in advance.
func TestMovedToASmallDisk(t *testing.T) {
	fsys := testfs.NewMem()
	w, err := create(fsys, testDir, testMetadata)
	must(t, err)
	appendUntil(t, w, 1, 20)
	must(t, w.Close())
	w, rec, err := Open(fsys, testDir, meteredDisk(fsys, 100<<20))
	must(t, err)
	if len(rec.Entries) != 20 || w.SegmentBytes() == DefaultSegmentBytes {
		t.Errorf("%d entries, segments of %d bytes", len(rec.Entries), w.SegmentBytes())
	}
	if files, err := Files(fsys, testDir); err != nil || len(files) != 1 || files[0].Bytes > 10<<20 {
		t.Errorf("files %v, %v", files, err)
	}
	must(t, w.Close())
}

// A write to a full disk waits for space. The log must stay valid, whether the write succeeds later or the process ends.
func TestWriteWaitsForSpace(t *testing.T) {
	for _, recovers := range []bool{true, false} {
		virtual.Test(t, func(t *testing.T) {
			fsys := testfs.NewFaulty(testfs.NewMem())
			must(t, Bootstrap(fsys, testDir, testMetadata, BootstrapState{}))
			w, _, err := Open(fsys, testDir, Options{SegmentBytes: 1000})
			must(t, err)
			var reports atomic.Int32
			stop := make(chan struct{})
			w.WaitForSpace(stop, func(err error) {
				if !vfs.IsFull(err) {
					t.Errorf("reported as full: %v", err)
				}
				reports.Add(1)
			})
			must(t, w.Append(nil, []*raftpb.Entry{entry(1, 1, "synced")}, nil))
			must(t, w.Sync())
			fsys.Inject(testfs.Rule{Ops: testfs.OpWrite | testfs.OpPreallocate, Err: syscall.ENOSPC, Short: 100})
			ended := make(chan error, 1)
			go func() {
				ended <- errors.Join(w.Append(nil, []*raftpb.Entry{entry(1, 2, strings.Repeat("x", 2000))}, nil), w.Sync())
			}()
			time.Sleep(time.Hour)
			if len(ended) > 0 || reports.Load() != 1 {
				t.Fatalf("ended: %d, reports: %d", len(ended), reports.Load())
			}
			want := 1
			if recovers {
				fsys.Clear()
				must(t, <-ended)
				want = 2
			} else {
				close(stop)
				if err := <-ended; !vfs.IsFull(err) {
					t.Errorf("after the stop: %v", err)
				}
			}
			_ = w.Close()
			rec, err := Load(fsys, testDir)
			must(t, err)
			if len(rec.Entries) != want || rec.Repaired != "" {
				t.Errorf("%d entries, want %d; repaired: %q", len(rec.Entries), want, rec.Repaired)
			}
		})
	}
}

// A log can be opened on a full disk, even if its last write is torn. It accepts entries that fit into its last segment.
func TestOpenOnAFullDisk(t *testing.T) {
	fsys := testfs.NewFaulty(testfs.NewMem())
	w, err := create(fsys, testDir, testMetadata)
	must(t, err)
	appendUntil(t, w, 1, 3)
	torn := w.Offset()
	must(t, w.Close())
	path := filepath.Join(testDir, segment{}.name())
	f, err := fsys.OpenFile(path, syscall.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt([]byte{1, 2, 3}, torn+sectorBytes*4) // as after a write whose first sectors were lost
	must(t, errors.Join(err, f.Close()))
	fsys.Inject(testfs.Rule{Ops: testfs.OpPreallocate, Err: syscall.ENOSPC})
	fsys.Inject(testfs.Rule{Ops: testfs.OpWrite, Match: "*" + brokenSuffix, Err: syscall.ENOSPC})
	w, rec, err := Open(fsys, testDir)
	must(t, err)
	if len(rec.Entries) != 3 || !strings.Contains(rec.Repaired, "no room for a copy") {
		t.Errorf("%d entries, repaired: %q", len(rec.Entries), rec.Repaired)
	}
	if there, err := vfs.Exists(fsys, path+brokenSuffix); there || err != nil {
		t.Errorf("a part of the copy is left: %v, %v", there, err)
	}
	appendUntil(t, w, 4, 4)
	must(t, w.Close())
}

// On a full disk, the log must not create a file at every sync only to find that there is no space for it.
func TestNoAttemptsOnAFullDisk(t *testing.T) {
	fsys := testfs.NewFaulty(testfs.NewMem())
	must(t, Bootstrap(fsys, testDir, testMetadata, BootstrapState{}))
	fsys.Inject(testfs.Rule{Ops: testfs.OpOpen, Match: "*" + tempSuffix, Err: errors.New("a file was created")})
	var reported error
	var free atomic.Int64
	w, _, err := Open(fsys, testDir, Options{
		SegmentBytes: 100 << 10, OnPrepareError: func(err error) { reported = err },
		FreeBytes: func(string) (int64, error) { return free.Load(), nil },
	})
	must(t, err)
	appendUntil(t, w, 1, 5)
	if !vfs.IsFull(reported) || w.Segments() != 1 {
		t.Errorf("%d segments, error %v", w.Segments(), reported)
	}
	fsys.Clear()
	free.Store(1 << 30)
	appendUntil(t, w, 6, 8) // the first attempt may still return the error from the full disk
	if w.Segments() < 2 {
		t.Error("there is space again, but no new segment")
	}
	must(t, w.Close())
}

// Another program fills the disk. The prepared segment gives its space back, and is still good for the log.
func TestPreparedSegmentGivesWay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		fsys := testfs.NewMem()
		must(t, Bootstrap(fsys, testDir, testMetadata, BootstrapState{}))
		const leastSegmentBytes, segmentBytes, diskBytes = 1 << 20, 4 << 20, 1 << 30
		var taken atomic.Int64
		metered := meteredDisk(fsys, diskBytes).FreeBytes
		options := Options{SegmentBytes: segmentBytes, FreeBytes: func(dir string) (int64, error) {
			free, err := metered(dir)
			return free - taken.Load(), err
		}}
		w, _, err := Open(fsys, testDir, options)
		must(t, err)
		appendUntil(t, w, 1, 20) // so that the next segment is filled with zeroes
		time.Sleep(time.Minute)
		taken.Store(diskBytes - 2*segmentBytes)
		if free, _ := options.FreeBytes(testDir); free != 0 {
			t.Fatalf("%d bytes are free beside the two segments", free)
		}
		time.Sleep(2 * spaceRetry)
		if free, _ := options.FreeBytes(testDir); free != segmentBytes-leastSegmentBytes {
			t.Errorf("the log has returned %d bytes", free)
		}

		appendUntil(t, w, 21, 45)
		if w.Segments() != 2 || w.SegmentBytes() != leastSegmentBytes {
			t.Errorf("%d segments, the last with %d bytes", w.Segments(), w.SegmentBytes())
		}
		afterCut, recovered, err := Open(fsys.CrashClone(0), testDir, Options{SegmentBytes: segmentBytes})
		must(t, err)
		if len(recovered.Entries) != 45 {
			t.Errorf("%d entries after a power cut", len(recovered.Entries))
		}
		must(t, errors.Join(afterCut.Close(), w.Close()))
	})
}

// forgetful is a file system that notices only in a sync that it is full, and then drops the data of the last write.
type forgetful struct {
	vfs.FS
	full *atomic.Bool
}

type forgetfulFile struct {
	vfs.File
	full     *atomic.Bool
	from, to int64 // the records that were written since the last sync
}

func (f forgetful) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	file, err := f.FS.OpenFile(name, flag, perm)
	return &forgetfulFile{File: file, full: f.full}, err
}

func (f *forgetfulFile) WriteAt(p []byte, off int64) (int, error) {
	f.from, f.to = off, off+int64(len(p))
	return f.File.WriteAt(p, off)
}

func (f *forgetfulFile) Datasync() error {
	if !f.full.Load() {
		return f.File.Datasync()
	}
	_, err := f.File.WriteAt(make([]byte, f.to-f.from), f.from)
	return errors.Join(syscall.ENOSPC, err)
}

// A sync that finds the disk full waits for space, and does not trust that the kernel still has the data.
func TestSyncWaitsForSpace(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk := forgetful{testfs.NewMem(), new(atomic.Bool)}
		must(t, Bootstrap(disk, testDir, testMetadata, BootstrapState{}))
		w, _, err := Open(disk, testDir, Options{NoFill: true})
		must(t, err)
		w.WaitForSpace(nil, func(error) {})
		disk.full.Store(true)
		time.AfterFunc(time.Minute, func() { disk.full.Store(false) })
		must(t, w.Append(nil, []*raftpb.Entry{entry(1, 1, "acknowledged")}, nil))
		must(t, w.Sync())
		if disk.full.Load() {
			t.Error("the sync succeeded on a full disk")
		}
		must(t, w.Close())
		rec, err := Load(disk, testDir)
		must(t, err)
		if len(rec.Entries) != 1 {
			t.Errorf("%d entries, want 1", len(rec.Entries))
		}
	})
}
