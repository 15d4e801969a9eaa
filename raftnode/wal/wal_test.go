package wal

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

const testDir = "data/wal"

var testMetadata = &walpb.Metadata{NodeID: new(uint64(0xa)), ClusterID: new(uint64(0xc))}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func decodeConfChange(t *testing.T, e *raftpb.Entry) *raftpb.ConfChange {
	t.Helper()
	cc := &raftpb.ConfChange{}
	must(t, proto.Unmarshal(e.GetData(), cc))
	return cc
}

func entry(term, index uint64, data string) *raftpb.Entry {
	return &raftpb.Entry{Term: new(term), Index: new(index), Data: []byte(data)}
}

func hardState(term, vote, commit uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: new(term), Vote: new(vote), Commit: new(commit)}
}

func snapshot(index, term uint64) *walpb.Snapshot {
	return &walpb.Snapshot{Index: new(index), Term: new(term)}
}

// describe returns a recovered log as text.
func describe(rec *Recovered) string {
	var b strings.Builder
	hs := rec.HardState
	fmt.Fprintf(&b, "member %x cluster %x snapshot %d term %d vote %d commit %d\n", rec.Metadata.GetNodeID(),
		rec.Metadata.GetClusterID(), rec.Snapshot.GetIndex(), hs.GetTerm(), hs.GetVote(), hs.GetCommit())
	for _, e := range rec.Entries {
		if e.GetType() == raftpb.EntryConfChange {
			fmt.Fprintf(&b, "%d/%d configuration change\n", e.GetIndex(), e.GetTerm())
			continue
		}
		data := string(e.GetData())
		if len(data) > 20 {
			data = fmt.Sprintf("%s... (%d bytes)", data[:4], len(data))
		}
		fmt.Fprintf(&b, "%d/%d %q\n", e.GetIndex(), e.GetTerm(), data)
	}
	if rec.Repaired != "" {
		fmt.Fprintf(&b, "repaired: %s\n", rec.Repaired)
	}
	return b.String()
}

// create creates and opens the log of a new member that has not received anything from its cluster yet.
func create(fsys vfs.FS, dir string, md *walpb.Metadata, options ...Options) (*WAL, error) {
	if err := Bootstrap(fsys, dir, md, BootstrapState{}); err != nil {
		return nil, err
	}
	w, _, err := Open(fsys, dir, options...)
	return w, err
}

func TestFailedSyncIsFinal(t *testing.T) {
	disk := testfs.NewFaulty(testfs.NewMem())
	w, err := create(disk, testDir, testMetadata)
	must(t, err)
	must(t, w.Append(nil, []*raftpb.Entry{entry(1, 1, "a")}, nil))
	disk.Inject(testfs.Rule{Ops: testfs.OpSync, Match: "*.wal", Times: 1, Err: syscall.EIO})
	if err := w.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("got %v", err)
	}
	if err := w.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("the second sync: %v", err)
	}
	if err := w.Append(nil, nil, nil); !errors.Is(err, syscall.EIO) {
		t.Errorf("append: %v", err)
	}
	must(t, w.Close())
	if err := w.Append(nil, nil, nil); !errors.Is(err, ErrClosed) {
		t.Errorf("append after close: %v", err)
	}
}

// TestFullDisk checks that the log does not fail if there is no space for the next segment, as long as the current one can grow.
func TestFullDisk(t *testing.T) {
	disk := testfs.NewFaulty(testfs.NewMem())
	must(t, Bootstrap(disk, testDir, testMetadata, BootstrapState{}))
	disk.Inject(testfs.Rule{Ops: testfs.OpPreallocate, Match: "*.tmp", Err: syscall.ENOSPC})
	w, _, err := Open(disk, testDir, Options{SegmentBytes: 1000})
	must(t, err)
	for i := range uint64(10) {
		must(t, w.Append(nil, []*raftpb.Entry{entry(1, i+1, strings.Repeat("x", 300))}, nil))
		must(t, w.Sync())
	}
	if w.Segments() != 1 {
		t.Errorf("%d segments", w.Segments())
	}
	disk.Clear()
	// The first attempt to start a new segment may still return the error from the full disk. So write several times.
	for i := range uint64(3) {
		must(t, w.Append(nil, []*raftpb.Entry{entry(1, i+11, "y")}, nil))
		must(t, w.Sync())
	}
	if w.Segments() != 2 {
		t.Errorf("%d segments after room was made", w.Segments())
	}
	must(t, w.Close())
	rec, err := Load(disk, testDir)
	if err != nil || len(rec.Entries) != 13 {
		t.Errorf("%v %v", err, rec)
	}
}

func TestEncodingMatchesProtobuf(t *testing.T) {
	for _, e := range []*raftpb.Entry{
		{},
		{Data: []byte{}},
		entry(1, 2, "data"),
		{Type: raftpb.EntryConfChange.Enum(), Term: new(uint64(1 << 40)), Index: new(uint64(1 << 63)), Data: bytes.Repeat([]byte{7}, 300)},
		{Type: raftpb.EntryNormal.Enum(), Term: new(uint64(0)), Index: new(uint64(0))},
	} {
		want, err := proto.Marshal(e)
		must(t, err)
		enc := &encoder{}
		enc.entry(e)
		d := &decoder{seg: enc.buf}
		f, err := d.peek(0)
		must(t, err)
		sum := crc32.Checksum(want, castagnoli)
		record, err := (&walpb.Record{Type: new(int64(f.typ)), Crc: &sum, Data: want}).MarshalVT()
		must(t, err)
		if !bytes.Equal(f.data, want) || !bytes.Equal(enc.buf[lengthBytes:f.record], record) {
			t.Errorf("%v:\n%x\n%x", e, enc.buf, record)
		}
	}
}

func TestAppendDoesNotAllocate(t *testing.T) {
	w, err := create(testfs.NewMem(), testDir, testMetadata, Options{NoSync: true})
	must(t, err)
	defer w.Close()
	ents := []*raftpb.Entry{entry(1, 1, strings.Repeat("x", 500))}
	must(t, w.Append(nil, ents, nil))
	must(t, w.Sync())
	if n := testing.AllocsPerRun(100, func() {
		w.Append(nil, ents, nil)
		w.enc.buf = w.enc.buf[:0]
	}); n > 0 {
		t.Errorf("%v allocations per entry", n)
	}
}

func BenchmarkAppend(b *testing.B) {
	w, err := create(vfs.OS{}, b.TempDir(), testMetadata, Options{NoSync: true})
	must(b, err)
	defer w.Close()
	ents := []*raftpb.Entry{entry(1, 1, strings.Repeat("x", 300))}
	b.SetBytes(300)
	for b.Loop() {
		must(b, w.Append(nil, ents, nil))
		must(b, w.Sync())
	}
}
