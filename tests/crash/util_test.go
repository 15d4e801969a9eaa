package crash

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// firstSeed returns the first seed of a random test (see longrun.Seed).
func firstSeed(t testing.TB) uint64 {
	seed, _ := longrun.Seed(t)
	return seed
}

// total is the number of different disks that the tests in this process have checked.
var total atomic.Int64

// wantedDisks is the minimum number of different disks in a run of all tests of this package.
const wantedDisks = 10_000

func TestMain(m *testing.M) {
	code := m.Run()
	if os.Getenv(childEnv) == "" {
		fmt.Printf("crash: recovered from %d different disks\n", total.Load())
		if f := flag.Lookup("test.run"); code == 0 && f.Value.String() == "" && total.Load() < wantedDisks {
			fmt.Printf("want at least %d\n", wantedDisks)
			code = 1
		}
	}
	os.Exit(code)
}

// tally counts the disks of one test.
type tally struct {
	built  int
	seen   map[tried]bool
	buffer [32 << 10]byte // for writeTree
}

// tried identifies a disk and the acknowledged steps that must be found on it.
type tried struct {
	sum          [sha256.Size]byte
	run          uint64
	acknowledged int
}

func newTally() *tally { return &tally{seen: map[tried]bool{}} }

// disk simulates a power cut and returns the resulting disk. Several results are possible, and choice selects one. If a disk with the same
// contents was already checked for the same acknowledged steps, disk returns nil.
func (y *tally) disk(c *Cuts, choice, run uint64, acknowledged int) *testfs.Mem {
	disk, hash := c.Disk(choice), sha256.New()
	writeTree(hash, disk, ".", y.buffer[:])
	y.built++
	key := tried{[sha256.Size]byte(hash.Sum(nil)), run, acknowledged}
	if y.seen[key] {
		return nil
	}
	y.seen[key] = true
	return disk
}

// writeTree writes the names and the contents of everything in a directory. A disk in memory never fails to read them.
func writeTree(w io.Writer, disk *testfs.Mem, dir string, buffer []byte) {
	entries, _ := disk.ReadDir(dir)
	for _, e := range entries {
		path := dir + "/" + e.Name()
		if e.IsDir() {
			fmt.Fprintln(w, path)
			writeTree(w, disk, path, buffer)
			continue
		}
		info, _ := e.Info()
		fmt.Fprintln(w, path, info.Size())
		f, _ := disk.Open(path)
		_, _ = io.CopyBuffer(w, f, buffer)
		f.Close()
	}
}

// recorderWith returns a Recorder whose disk has a durable directory.
func recorderWith(t testing.TB, dir string) *Recorder {
	disk := testfs.NewMem()
	must(t, disk.MkdirAll(dir, 0o700))
	return record(disk.CrashClone(-1))
}

func (y *tally) report(t testing.TB, what string) {
	sum := total.Add(int64(len(y.seen)))
	t.Logf("%s: %d cuts, recovered from %d different disks (%d in all tests so far)", what, y.built, len(y.seen), sum)
}
