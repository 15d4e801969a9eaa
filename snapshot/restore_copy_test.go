package snapshot

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
)

// Restore checks only the copy of a snapshot. It must refuse the same files as Plan, and leave nothing of them.
func TestRestoreChecksItsCopy(t *testing.T) {
	f := historyFixture(t)
	f.set("large", strings.Repeat("x", 2*offlineChunkBytes), 0)
	path := f.snapshot()
	whole, err := os.ReadFile(path)
	must(t, err)
	flipped := func(at int) []byte {
		data := bytes.Clone(whole)
		data[at] ^= 1
		return data
	}
	withoutTree := bytes.Clone(whole)
	clear(withoutTree[2*os.Getpagesize() : len(whole)-32])
	for name, test := range map[string]struct {
		data       []byte
		toRevision int64
		want       error
	}{
		"sound":                  {data: whole},
		"second chunk differs":   {data: flipped(offlineChunkBytes), want: ErrHashMismatch},
		"trailer differs":        {data: flipped(len(whole) - 1), want: ErrHashMismatch},
		"no trailer":             {data: whole[:len(whole)-32], want: ErrMissingHash},
		"damaged after saving":   {data: withoutTree, want: ErrHashMismatch},
		"damaged before saving":  {data: withTrailer(withoutTree[:len(whole)-32]), want: ErrNotDatabase},
		"revision is not in it":  {data: whole, toRevision: 1000, want: ErrRevisionRange},
		"revision, hash differs": {data: flipped(len(whole) - 1), toRevision: 1000, want: ErrHashMismatch},
	} {
		t.Run(name, func(t *testing.T) {
			must(t, os.WriteFile(path, test.data, 0o600))
			o := optionsFor(path, filepath.Join(t.TempDir(), "d"))
			o.ToRevision = test.toRevision
			if _, err := Restore(t.Context(), o); !errors.Is(err, test.want) || err != nil && strings.Contains(err.Error(), o.DataDir) {
				t.Fatalf("%v, want %v, without the name of the copy", err, test.want)
			}
			if test.want == nil {
				checkMember(t, o.DataDir, filepath.Join(o.DataDir, "member", "wal"))
			} else if _, err := os.Stat(o.DataDir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the data directory remains: %v", err)
			}
		})
	}
}

// Two checks cannot be made on the copy: whether a member uses the file, and whether a file may be moved.
func TestRestoreChecksTheOriginal(t *testing.T) {
	f := historyFixture(t)
	o := optionsFor(f.path, filepath.Join(t.TempDir(), "d"))
	o.SkipHashCheck, o.Open.LockTimeout = true, 1
	if _, err := Restore(t.Context(), o); !errors.Is(err, backend.ErrLocked) {
		t.Errorf("a database that is in use: %v", err)
	}
	o.SnapshotPath, o.SkipHashCheck, o.Move, o.ToRevision = f.snapshot(), false, true, 1000
	if _, err := Restore(t.Context(), o); !errors.Is(err, ErrRevisionRange) {
		t.Errorf("a revision that is not in the snapshot: %v", err)
	}
	if _, err := os.Stat(o.SnapshotPath); err != nil {
		t.Errorf("the refused file is lost: %v", err)
	}
}
