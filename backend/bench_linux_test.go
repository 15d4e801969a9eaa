package backend

import (
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// BenchmarkFile reads files with all of their pages in memory (warm) or none (cold). The leaves of all but the new
// file are scattered. It shows the gain of each way of reading ahead. TMPDIR must be on a disk.
//
// A cloud volume limits the operations per second, so look at disk-faults/op too, if the disk of this machine is fast.
func BenchmarkFile(b *testing.B) {
	for _, shape := range []struct {
		name                  string
		fileBytes, valueBytes int
		compactions           int
	}{
		{"new", LargeBytes / 4, 500, 0},
		{"small", LargeBytes / 4, 500, 3},
		{"large", LargeBytes, 500, 3},
		{"large-values", LargeBytes, 40 << 10, 3},
	} {
		b.Run(shape.name, func(b *testing.B) {
			f := newAgedFile(b, shape.fileBytes, shape.valueBytes, shape.compactions)
			for _, read := range []struct {
				name string
				run  func(*testing.B)
			}{
				{"check", f.check}, {"verify", f.verify}, {"hash", f.hash}, {"scan", f.scan}, {"get", f.get},
				{"snapshot", f.beginSnapshot}, {"copy", f.copy},
			} {
				b.Run(read.name+"/cold", func(b *testing.B) { measure(b, f.evict, read.run) })
				b.Run(read.name+"/warm", func(b *testing.B) { measure(b, f.warm, read.run) })
			}
			must(b, f.Close())
		})
	}
}

func measure(b *testing.B, prepare, read func(*testing.B)) {
	var faults int64
	proctime.Loop(b, func() { prepare(b) }, func() {
		var before, after unix.Rusage
		must(b, unix.Getrusage(unix.RUSAGE_SELF, &before))
		read(b)
		must(b, unix.Getrusage(unix.RUSAGE_SELF, &after))
		faults += int64(after.Majflt - before.Majflt)
	})
	b.ReportMetric(float64(faults)/float64(b.N), "disk-faults/op")
}

// agedFile is a database after some compactions, whose newer revisions have filled the gaps between the older ones.
type agedFile struct {
	*Backend
	revisions []int
}

func newAgedFile(b *testing.B, fileBytes, valueBytes, compactions int) *agedFile {
	f := &agedFile{Backend: open(b, Config{NoSync: true, Pace: pace.New(false)})}
	random := rand.New(rand.NewPCG(1, 1))
	value := string(make([]byte, valueBytes))
	next := 2
	for range compactions + 1 {
		var deletions []Op
		kept := f.revisions[:0]
		for _, rev := range f.revisions {
			if random.IntN(4) == 0 {
				deletions = append(deletions, Op{Bucket: schema.Key, Key: revKey(rev), Delete: true})
			} else {
				kept = append(kept, rev)
			}
		}
		f.revisions = kept
		for chunk := range slices.Chunk(deletions, 500) {
			background(b, f.Backend, chunk)
		}
		for ; len(f.revisions) < fileBytes/valueBytes; next++ {
			put(f.Backend, next, value)
			f.revisions = append(f.revisions, next)
		}
		flush(b, f.Backend)
	}
	return f
}

// evict removes this file, and no other one, from the kernel's page cache.
func (f *agedFile) evict(b *testing.B) {
	v := f.View()
	defer v.Close()
	must(b, v.shared.file.Sync())
	must(b, unix.Madvise(boltfile.Mapped(v.shared.tx.DB(), v.shared.tx.Size()), unix.MADV_DONTNEED))
	must(b, unix.Fadvise(int(v.shared.file.Fd()), 0, 0, unix.FADV_DONTNEED))
}

func (f *agedFile) warm(b *testing.B) {
	v := f.View()
	defer v.Close()
	_, err := io.Copy(io.Discard, io.NewSectionReader(v.shared.file, 0, v.shared.tx.Size()))
	must(b, err)
	f.scan(b)
}

// check checks the pages, as a start after a crash does.
func (f *agedFile) check(b *testing.B) {
	v := f.View()
	defer v.Close()
	_, err := boltfile.Check(b.Context(), v.shared.file)
	must(b, err)
}

func (f *agedFile) verify(b *testing.B) { must(b, f.Verify(b.Context())) }

func (f *agedFile) hash(b *testing.B) {
	_, err := f.Hash(b.Context())
	must(b, err)
}

// scan reads all values, as a watcher does that catches up.
func (f *agedFile) scan(b *testing.B) {
	v := f.View()
	defer v.Close()
	must(b, v.ScanValues(nil, nil, func(_, value []byte) error {
		for at := 0; at < len(value); at += 1024 {
			if value[at] != 0 {
				return ErrCorrupt
			}
		}
		return nil
	}))
}

// get reads random revisions for many clients at once.
func (f *agedFile) get(b *testing.B) {
	var clients sync.WaitGroup
	for client := range uint64(32) {
		clients.Go(func() {
			random := rand.New(rand.NewPCG(client, 1))
			for range 100 {
				v := f.View()
				if v.Get(revKey(f.revisions[random.IntN(len(f.revisions))])) == nil {
					b.Error("a revision is missing")
				}
				v.Close()
			}
		})
	}
	clients.Wait()
}

// beginSnapshot reads the first bytes of a snapshot, which need all branches of the file.
func (f *agedFile) beginSnapshot(b *testing.B) {
	s, err := f.Snapshot(b.Context())
	must(b, err)
	defer s.Close()
	must(b, s.readAt(make([]byte, 64<<10), 0))
}

// copy does the work of a defragmentation, but leaves the file as it is.
func (f *agedFile) copy(b *testing.B) {
	s, err := f.CompactSnapshot(b.Context(), nil)
	must(b, err)
	must(b, s.Close())
}
