package backend

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// failReads makes the reads from a page on fail, until repair is called. In a memory map, the end of the file causes
// the same signal as an error of the disk.
func failReads(t *testing.T, path string, page int) (repair func()) {
	data, err := os.ReadFile(path)
	must(t, err)
	must(t, os.Truncate(path, int64(page*dbfile.NewPageBytes)))
	return func() { must(t, os.WriteFile(path, data, 0o600)) }
}

// withLeaves returns a backend whose revisions have pages of their own.
func withLeaves(t *testing.T) *Backend {
	b := open(t, Config{NoSync: true})
	put(b, 2, strings.Repeat("v", dbfile.NewPageBytes))
	flush(t, b)
	return b
}

func TestFailedReadIsASuspicion(t *testing.T) {
	for name, read := range map[string]func(b *Backend){
		"get": func(b *Backend) {
			v := b.View()
			defer v.Close()
			v.Get(revKey(2))
			v.ReportDamage(errors.New("the change is missing"))
		},
		"get all": func(b *Backend) {
			v := b.View()
			defer v.Close()
			v.GetAll(slices.Repeat([][]byte{revKey(2)}, fewestSearched), make([][]byte, fewestSearched))
			v.ReportDamage(errors.New("the change is missing"))
		},
		"scan": func(b *Backend) {
			v := b.View()
			defer v.Close()
			v.ReportDamage(v.ScanBucket(schema.Key, nil, nil, func(_, _ []byte) error { return nil }))
		},
		"check":  func(b *Backend) { _ = b.Verify(t.Context()) },
		"commit": func(b *Backend) { put(b, 3, "v"); _ = b.Flush(t.Context()) },
		"stop":   func(b *Backend) { _ = b.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			b := withLeaves(t)
			repair := failReads(t, b.Path(), 2)
			read(b)
			repair()
			_ = b.Close()
			b = open(t, Config{Path: b.Path()})
			defer closeAndCheck(t, b)
			if d := b.Damage(); d == nil || b.trust().DamagedUpTo() != 0 {
				t.Fatalf("the start knows of %#v, want a suspicion", d)
			}
			must(t, b.Verify(t.Context()))
			must(t, b.Damage())
		})
	}
}

func TestSuspicionDoesNotHideDamage(t *testing.T) {
	b := withLeaves(t)
	defer b.Close()
	v := b.View()
	defer v.Close()
	for _, reason := range []error{dbfile.ErrReadFailed, errors.New("a wrong checksum"), dbfile.ErrReadFailed} {
		v.ReportDamage(reason)
	}
	if v.DamagedUpTo() != 2 {
		t.Errorf("the known damage is %q, up to revision %d", b.Damage(), v.DamagedUpTo())
	}
}

func TestUnreadableMetaPageEndsTheProcess(t *testing.T) {
	const child = "UPKEEP_TEST_META_PAGE"
	if os.Getenv(child) != "" {
		b := withLeaves(t)
		failReads(t, b.Path(), 0)
		put(b, 3, "v")
		t.Fatal(b.Flush(t.Context()))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run="+t.Name())
	cmd.Env = append(os.Environ(), child+"=1", "TMPDIR="+t.TempDir())
	if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), "panic: read the meta pages") {
		t.Errorf("the process has ended with %v:\n%s", err, out)
	}
}

// The page that names the buckets is the first one that a snapshot reads through the memory map.
func TestSnapshotSurvivesADamagedRootPage(t *testing.T) {
	b := withLeaves(t)
	defer b.Close()
	s, err := b.Snapshot(t.Context())
	must(t, err)
	defer s.Close()
	file, err := os.OpenFile(b.Path(), os.O_WRONLY, 0)
	must(t, err)
	defer file.Close()
	root := int64(s.source.shared.tx.Cursor().Bucket().Root())
	_, err = file.WriteAt(make([]byte, dbfile.NewPageBytes), root*int64(dbfile.NewPageBytes))
	must(t, err)
	if _, err := s.WriteTo(io.Discard); !errors.Is(err, ErrCorrupt) || b.Damage() == nil {
		t.Errorf("the snapshot has ended with %v, and the known damage is %v", err, b.Damage())
	}
}
