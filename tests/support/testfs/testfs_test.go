package testfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, fsys vfs.FS, name, data string) vfs.File {
	t.Helper()
	f, err := fsys.Create(name)
	must(t, err)
	_, err = f.Write([]byte(data))
	must(t, err)
	return f
}

func content(t *testing.T, fsys vfs.FS, name string) string {
	t.Helper()
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return "<absent>"
	}
	must(t, err)
	return string(b)
}

// TestSameBehaviour performs the same random operations on the real file system and on a Mem disk,
// and compares the results.
func TestSameBehaviour(t *testing.T) {
	root := t.TempDir()
	mem := NewMem()
	must(t, mem.MkdirAll(root, 0o700))
	rng := rand.New(rand.NewSource(1))
	names := []string{"a", "b", "c"}
	path := func() string { return filepath.Join(root, names[rng.Intn(len(names))]) }
	for step := range 3000 {
		p, q := path(), path()
		off, size := int64(rng.Intn(9000)), rng.Intn(6000)
		data := bytes.Repeat([]byte{byte(step)}, size)
		kind := rng.Intn(8)
		run := func(fsys vfs.FS) (string, bool) {
			var err error
			switch kind {
			case 0:
				err = fsys.Rename(p, q)
			case 1:
				err = fsys.Remove(p)
			case 2:
				_, err = fsys.Stat(p)
			default:
				var f vfs.File
				f, err = fsys.OpenFile(p, os.O_RDWR|os.O_CREATE, 0o600)
				if err != nil {
					break
				}
				switch kind {
				case 3:
					err = f.Truncate(off)
				case 4:
					err = f.Preallocate(off)
				case 5:
					_, _ = f.Seek(-min(off, 10), io.SeekEnd)
					_, err = f.Write(data)
				default:
					_, err = f.WriteAt(data, off)
				}
				err = errors.Join(err, f.Close())
			}
			var all string
			for _, n := range names {
				all += n + ":" + content(t, fsys, filepath.Join(root, n)) + "\n"
			}
			return all, err == nil
		}
		wantContent, wantOK := run(vfs.OS{})
		gotContent, gotOK := run(mem)
		if wantContent != gotContent || wantOK != gotOK {
			t.Fatalf("step %d, kind %d: the Mem disk differs from the real one (ok %v, want %v)", step, kind, gotOK, wantOK)
		}
	}
}

func TestCrashLosesUnsyncedData(t *testing.T) {
	disk := NewMem()
	must(t, disk.MkdirAll("d", 0o700))
	must(t, disk.SyncDir("d"))
	f := writeFile(t, disk, "d/f", "one")
	if got := content(t, disk.CrashClone(0), "d/f"); got != "<absent>" {
		t.Errorf("the directory entry survived without SyncDir: %q", got)
	}
	must(t, disk.SyncDir("d"))
	if got := content(t, disk.CrashClone(0), "d/f"); got != "" {
		t.Errorf("the data survived without Sync: %q", got)
	}
	must(t, f.Datasync())
	_, err := f.Write([]byte("two"))
	must(t, err)
	if got := content(t, disk.CrashClone(0), "d/f"); got != "one" {
		t.Errorf("after the crash %q, want the synced content", got)
	}
	must(t, disk.Rename("d/f", "d/g"))
	after := disk.CrashClone(0)
	if f, g := content(t, after, "d/f"), content(t, after, "d/g"); f != "one" || g != "<absent>" {
		t.Errorf("rename without SyncDir: f=%q g=%q", f, g)
	}
	must(t, disk.SyncDir("d"))
	after = disk.CrashClone(0)
	if f, g := content(t, after, "d/f"), content(t, after, "d/g"); f != "<absent>" || g != "one" {
		t.Errorf("rename with SyncDir: f=%q g=%q", f, g)
	}
	disk.Crash(0)
	if _, err := f.Write([]byte("x")); !errors.Is(err, ErrCrashed) {
		t.Errorf("write to a file opened before the crash: %v", err)
	}
	if got := content(t, disk, "d/g"); got != "one" {
		t.Errorf("after the crash, the file contains %q", got)
	}
}

// TestTornWrites checks that different seeds produce complete, lost and torn writes, that synced
// bytes are never lost, and that the same seed always produces the same result.
func TestTornWrites(t *testing.T) {
	disk := NewMem()
	f := writeFile(t, disk, "f", string(bytes.Repeat([]byte("o"), 2048)))
	must(t, f.Sync())
	must(t, disk.SyncDir("."))
	_, err := f.WriteAt(bytes.Repeat([]byte("n"), 1024), 512)
	must(t, err)
	seen := map[string]bool{}
	for seed := range int64(64) {
		got := content(t, disk.CrashClone(seed), "f")
		if again := content(t, disk.CrashClone(seed), "f"); again != got {
			t.Fatalf("seed %d is not reproducible", seed)
		}
		if len(got) != 2048 || got[:512] != string(bytes.Repeat([]byte("o"), 512)) || got[1536:] != got[:512] {
			t.Fatalf("seed %d damaged synced bytes", seed)
		}
		for s := 512; s < 1536; s += 512 {
			if sector := got[s : s+512]; sector != string(bytes.Repeat([]byte{sector[0]}, 512)) {
				t.Fatalf("seed %d tore a sector", seed)
			}
		}
		seen[got[512:513]+got[1024:1025]] = true
	}
	for _, want := range []string{"oo", "on", "no", "nn"} {
		if !seen[want] {
			t.Errorf("no seed produced %q", want)
		}
	}
}

// TestReplaceRecipe tests the example in the package documentation. Whenever the disk crashes, the file
// must have either the old or the new content. Without the data sync, the test must find a violation.
func TestReplaceRecipe(t *testing.T) {
	for _, skipSync := range []bool{false, true} {
		broken := false
		for seed := range int64(40) {
			disk := NewMem()
			old := writeFile(t, disk, "state", "old state")
			must(t, old.Sync())
			must(t, disk.SyncDir("."))
			check := func() {
				if got := content(t, disk.CrashClone(seed), "state"); got != "old state" && got != "new state" {
					broken = true
				}
			}
			f := writeFile(t, disk, "state.tmp", "new state")
			check()
			if !skipSync {
				must(t, f.Datasync())
				check()
			}
			must(t, disk.Rename("state.tmp", "state"))
			check()
			must(t, disk.SyncDir("."))
			check()
		}
		if broken != skipSync {
			t.Errorf("data sync omitted: %v, violation found: %v", skipSync, broken)
		}
	}
}

func TestLock(t *testing.T) {
	for name, fsys := range map[string]vfs.FS{"os": vfs.OS{}, "mem": NewMem()} {
		path := "lock"
		if name == "os" {
			path = filepath.Join(t.TempDir(), "lock")
		}
		l, err := fsys.Lock(path)
		must(t, err)
		if _, err := fsys.Lock(path); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("%s: the second Lock returned %v, want vfs.ErrLocked", name, err)
		}
		must(t, l.Close())
		l, err = fsys.Lock(path)
		must(t, err)
		must(t, l.Close())
	}
}

func TestFaults(t *testing.T) {
	disk := NewFaulty(NewMem())
	f := writeFile(t, disk, "x.wal", "")
	disk.Inject(Rule{Ops: OpWrite, Match: "*.wal", Skip: 1, Times: 1, Err: syscall.ENOSPC, Short: 3})
	if _, err := f.Write([]byte("first ")); err != nil {
		t.Fatal(err)
	}
	n, err := f.Write([]byte("second"))
	if n != 3 || !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the short write returned %d, %v", n, err)
	}
	if _, err := f.Write([]byte("!")); err != nil {
		t.Fatalf("the rule applied twice: %v", err)
	}
	if got := content(t, disk, "x.wal"); got != "first sec!" {
		t.Fatalf("the file contains %q", got)
	}
	disk.Inject(Rule{Ops: OpSync | OpRename, Err: syscall.EIO})
	if err := f.Datasync(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if err := disk.Rename("x.wal", "y"); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	before := disk.Count()
	disk.Clear()
	must(t, disk.Rename("x.wal", "y"))
	if disk.Count() != before+1 {
		t.Fatalf("Count increased by %d, want 1", disk.Count()-before)
	}
}

// TestFailedDirectorySync lets the last step of a replacement fail. A new file must then not remain under either name. Whatever a
// power failure leaves afterwards, every file must be complete.
func TestFailedDirectorySync(t *testing.T) {
	for _, c := range []struct {
		name     string
		replaces bool
		faults   []Rule
		want     string // content of the file afterwards
	}{
		{name: "new file", faults: []Rule{{Ops: OpSyncDir, Times: 1, Err: syscall.EIO}}, want: "<absent>"},
		{name: "new file, and no sync succeeds", faults: []Rule{{Ops: OpSyncDir, Err: syscall.EIO}}, want: "<absent>"},
		{name: "new file that cannot be renamed back", want: "new", faults: []Rule{
			{Ops: OpSyncDir, Err: syscall.EIO}, {Ops: OpRename, Skip: 1, Err: syscall.EIO},
		}},
		{name: "replaced file", replaces: true, faults: []Rule{{Ops: OpSyncDir, Times: 1, Err: syscall.EIO}}, want: "new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			disk := NewMem()
			before := "<absent>"
			if c.replaces {
				before = "old"
				must(t, vfs.WriteFile(disk, "temp", "file", []byte(before)))
			}
			faulty := NewFaulty(disk)
			for _, r := range c.faults {
				faulty.Inject(r)
			}
			if err := vfs.WriteFile(faulty, "temp", "file", []byte("new")); !errors.Is(err, syscall.EIO) {
				t.Errorf("WriteFile: %v, want EIO", err)
			}
			if got, temp := content(t, disk, "file"), content(t, disk, "temp"); got != c.want || temp != "<absent>" {
				t.Errorf("the file contains %q, want %q; the temporary file contains %q", got, c.want, temp)
			}
			for seed := range int64(20) {
				if got := content(t, disk.CrashClone(seed), "file"); got != before && got != "new" {
					t.Errorf("after a power failure, the file contains %q", got)
				}
			}
		})
	}
}

// A disk and its clone share memory, but neither may see the changes of the other.
func TestClonesAreIndependent(t *testing.T) {
	disk := NewMem()
	f := writeFile(t, disk, "f", "original")
	must(t, f.Sync())
	overwritten, shortened := disk.Clone(), disk.Clone()
	_, err := f.WriteAt([]byte("O"), 0)
	must(t, err)
	g, err := overwritten.OpenFile("f", os.O_RDWR, 0)
	must(t, err)
	_, err = g.WriteAt([]byte("L"), 7)
	must(t, err)
	unchanged := shortened.Clone()
	g, err = shortened.OpenFile("f", os.O_RDWR, 0)
	must(t, err)
	must(t, g.Truncate(4))
	for want, disk := range map[string]*Mem{"Original": disk, "originaL": overwritten, "orig": shortened, "original": unchanged} {
		if got := content(t, disk, "f"); got != want {
			t.Errorf("the file contains %q, want %q", got, want)
		}
	}
}
