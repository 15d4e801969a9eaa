package wal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// script is the state of one datadriven file.
type script struct {
	t    *testing.T
	disk *testfs.Mem
	log  *WAL
}

// TestRecovery runs the scripts in testdata. Commands:
//
//	bootstrap [members=(1,2)] [restored]   a new log
//	open                                   recover; prints what was found, or the error
//	append                                 one line each: entry TERM INDEX DATA [xREPEAT], state TERM VOTE COMMIT, snapshot INDEX TERM
//	sync / flush / close / release index=N
//	dump [file=N]                          the records of the log
//	damage file=N at=OFFSET (zero=N | flip | truncate)
//	files
func TestRecovery(t *testing.T) {
	check := func(t *testing.T, path string) {
		s := &script{t: t}
		t.Cleanup(func() {
			if s.log != nil {
				s.log.Close()
			}
		})
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			out, err := s.run(d)
			if err != nil {
				out += fmt.Sprintf("error: %v\n", err)
			}
			if out == "" {
				out = "ok\n"
			}
			return out
		})
	}
	// testdata also contains inputs that fuzzing has found, in other directories.
	for _, path := range []string{"testdata/recovery", "testdata/segments"} {
		datadriven.Walk(t, path, check)
	}
}

func (s *script) run(d *datadriven.TestData) (string, error) {
	switch d.Cmd {
	case "bootstrap":
		s.disk = testfs.NewMem()
		var st BootstrapState
		for _, arg := range d.CmdArgs {
			if arg.Key != "members" {
				continue
			}
			for _, text := range arg.Vals {
				id, err := strconv.ParseUint(text, 10, 64)
				must(s.t, err)
				st.Members = append(st.Members, BootstrapMember{ID: id, Context: fmt.Appendf(nil, `{"id":%d}`, id)})
			}
		}
		st.Restored = d.HasArg("restored")
		return "", Bootstrap(s.disk, testDir, testMetadata, st)
	case "open":
		w, rec, err := Open(s.disk, testDir, Options{SegmentBytes: 2048})
		if err != nil {
			return "", err
		}
		s.log = w
		return describe(rec), nil
	case "append":
		return "", s.append(d.Input)
	case "sync":
		return "", s.log.Sync()
	case "flush":
		return "", s.log.Flush()
	case "close":
		return "", s.log.Close()
	case "release":
		var index uint64
		d.ScanArgs(s.t, "index", &index)
		return "", s.log.Release(index)
	case "dump":
		return s.dump()
	case "damage":
		return "", s.damage(d)
	case "files":
		return s.files()
	}
	return "", fmt.Errorf("unknown command %s", d.Cmd)
}

func (s *script) append(input string) error {
	for line := range strings.Lines(input) {
		var a, b, c uint64
		var data string
		line = strings.TrimSpace(line)
		switch {
		case scan3(line, "entry %d %d %s", &a, &b, &data):
			if text, times, ok := strings.Cut(data, "*"); ok {
				var n int
				fmt.Sscan(times, &n)
				data = strings.Repeat(text, n)
			}
			if err := s.log.Append(nil, []*raftpb.Entry{entry(a, b, data)}, nil); err != nil {
				return err
			}
		case scan3(line, "state %d %d %d", &a, &b, &c):
			if err := s.log.Append(hardState(a, b, c), nil, nil); err != nil {
				return err
			}
		case scan3(line, "snapshot %d %d", &a, &b):
			if err := s.log.Append(nil, nil, snapshot(a, b)); err != nil {
				return err
			}
		default:
			return fmt.Errorf("cannot read %q", line)
		}
	}
	return nil
}

func scan3(line, format string, args ...any) bool {
	n, err := fmt.Sscanf(line, format, args...)
	return err == nil && n == len(args)
}

func (s *script) dump() (string, error) {
	var b strings.Builder
	file := ""
	names := map[RecordType]string{TypeMetadata: "metadata", TypeEntry: "entry", TypeState: "state", TypeCRC: "crc", TypeSnapshot: "snapshot"}
	bad, err := Read(s.disk, testDir, func(r Record) error {
		if r.File != file {
			file = r.File
			fmt.Fprintf(&b, "%s\n", filepath.Base(file))
		}
		fmt.Fprintf(&b, "  %4d %s %d bytes\n", r.Offset, names[r.Type], len(r.Data))
		return nil
	})
	if bad != "" {
		fmt.Fprintf(&b, "torn: %s\n", bad)
	}
	return b.String(), err
}

func (s *script) segmentPath(n int) string {
	segs, err := listSegments(s.disk, testDir)
	must(s.t, err)
	return filepath.Join(testDir, segs[n].name())
}

func (s *script) damage(d *datadriven.TestData) error {
	var file, at, zero int
	d.ScanArgs(s.t, "file", &file)
	d.ScanArgs(s.t, "at", &at)
	f, err := s.disk.OpenFile(s.segmentPath(file), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	switch {
	case d.HasArg("truncate"):
		return f.Truncate(int64(at))
	case d.HasArg("flip"):
		b := make([]byte, 1)
		if _, err := f.ReadAt(b, int64(at)); err != nil {
			return err
		}
		b[0] ^= 0x10
		_, err = f.WriteAt(b, int64(at))
		return err
	}
	d.ScanArgs(s.t, "zero", &zero)
	_, err = f.WriteAt(make([]byte, zero), int64(at))
	return err
}

func (s *script) files() (string, error) {
	infos, err := s.disk.ReadDir(testDir)
	var b strings.Builder
	for _, f := range infos {
		if filepath.Ext(f.Name()) != tempSuffix {
			fmt.Fprintln(&b, f.Name())
		}
	}
	return b.String(), err
}

// The log alone is not enough to rebuild the state if a snapshot from the leader has replaced a part of it.
func TestLoadForWithReplacedEntries(t *testing.T) {
	for _, next := range []uint64{20, 21} { // index of the last entry after the snapshot, if any
		disk := testfs.NewMem()
		w, err := create(disk, testDir, testMetadata, Options{})
		must(t, err)
		for i := uint64(1); i <= 25; i++ {
			must(t, w.Append(hardState(1, 1, min(i, 10)), []*raftpb.Entry{entry(1, i, "x")}, nil))
		}
		must(t, w.Append(hardState(2, 2, 20), nil, snapshot(20, 2)))
		for i := uint64(21); i <= next; i++ {
			must(t, w.Append(hardState(2, 2, i), []*raftpb.Entry{entry(2, i, "x")}, nil))
		}
		must(t, w.Close())
		if rec, err := Load(disk, testDir); err != nil || rec.Snapshot.GetIndex() != 20 || uint64(len(rec.Entries)) != next-20 {
			t.Errorf("up to %d: Load: %v, %v", next, rec, err)
		}
		if rec, err := LoadFor(disk, testDir, 5); !errors.As(err, new(*CorruptError)) {
			t.Errorf("up to %d: LoadFor returned entries that were never committed: %v, %v", next, rec, err)
		}
	}
}

// TestFailedDirectorySync lets the sync of the directory fail when the log starts its second segment. The log must then be complete at the
// next start, after a power failure and without one. Before the next start writes to the log, it must make the names of all segments
// durable.
func TestFailedDirectorySync(t *testing.T) {
	for _, undone := range []bool{true, false} { // whether the new segment can lose its name again
		for seed := range int64(20) {
			disk := testfs.NewMem()
			faulty := testfs.NewFaulty(disk)
			w, err := create(faulty, testDir, testMetadata, Options{SegmentBytes: 1000})
			must(t, err)
			faulty.Inject(testfs.Rule{Ops: testfs.OpSyncDir, Err: syscall.EIO})
			if !undone {
				faulty.Inject(testfs.Rule{Ops: testfs.OpRename, Skip: 1, Err: syscall.EIO})
			}
			must(t, w.Append(hardState(1, 0xa, 0), []*raftpb.Entry{entry(1, 1, strings.Repeat("x", 1000))}, nil))
			if err := w.Sync(); !errors.Is(err, syscall.EIO) {
				t.Fatalf("Sync: %v, want EIO", err)
			}
			_ = w.Close() // returns the same error
			faulty.Clear()
			check := func(disk vfs.FS, entries int) {
				t.Helper()
				if rec, err := Load(disk, testDir); err != nil || len(rec.Entries) != entries {
					t.Fatalf("undone %v, seed %d: %v, %v; want %d entries", undone, seed, rec, err, entries)
				}
			}
			check(disk, 1)
			check(disk.CrashClone(seed), 1)
			w, _, err = Open(faulty, testDir, Options{SegmentBytes: 1 << 20})
			must(t, err)
			must(t, w.Append(nil, []*raftpb.Entry{entry(1, 2, "y")}, nil))
			must(t, w.Sync())
			check(disk.CrashClone(seed), 2)
			must(t, w.Close())
		}
	}
}
