package boltfile_test

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// pageBytes is the page size of the files that bbolt creates.
var pageBytes = os.Getpagesize()

// soundFile creates a file with branch pages, overflow pages and inline buckets.
func soundFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	b, err := backend.Open(backend.Config{Path: path, NoSync: true})
	must(t, err)
	for i := 2; i < 4000; i++ {
		put(b, i, strings.Repeat("x", i%300))
	}
	put(b, 4000, strings.Repeat("large", 4000))
	must(t, b.Close())
	examineList(t, path, "")
	return path
}

// TestCheckFindsDamage flips bytes in page headers, elements and keys. If the checker finds
// nothing, the damage must be harmless: opening and reading the whole file must not kill the
// process. Without the checker, bbolt would kill it.
func TestCheckFindsDamage(t *testing.T) {
	sound, err := os.ReadFile(soundFile(t))
	must(t, err)
	pages := int(boltfile.NewestMeta(sound).Pages)
	sound = sound[:pages*pageBytes] // without the reserve by which the file was extended
	rng := rand.New(rand.NewSource(1))
	path := filepath.Join(t.TempDir(), "db")
	flips, found := 300, 0
	if virtual.RaceDetector {
		flips = 60
	}
	for i := range flips {
		data := append([]byte(nil), sound...)
		at := (2+rng.Intn(pages-2))*pageBytes + rng.Intn(64)
		data[at] ^= byte(1 + rng.Intn(255))
		must(t, os.WriteFile(path, data, 0o600))
		problems, err := backend.Check(context.Background(), path)
		if err == nil && len(problems) == 0 {
			b, err := backend.Open(backend.Config{Path: path})
			if err != nil {
				t.Fatalf("damage %d at %d: the check found no problem, but Open returned %v", i, at, err)
			}
			_, err = b.Hash(context.Background())
			must(t, err)
			must(t, b.Close())
			continue
		}
		found++
		switch b, err := backend.Open(backend.Config{Path: path}); {
		case err == nil: // a key is wrong, but the structure is not
			must(t, b.Close())
		case !errors.Is(err, backend.ErrCorrupt):
			t.Fatalf("damage %d at %d: Open returned %v, want ErrCorrupt", i, at, err)
		}
	}
	// Many flips hit values or free pages, where damage cannot be detected.
	if found < flips/3 {
		t.Errorf("only %d of %d flips were found", found, flips)
	}
}

func TestCheckNamesTheProblem(t *testing.T) {
	sound, err := os.ReadFile(soundFile(t))
	must(t, err)
	root := int(boltfile.NewestMeta(sound).Root)
	for _, c := range []struct {
		want   string
		damage func(data []byte) []byte
	}{
		{"neither meta page is valid", func(d []byte) []byte { d[40]++; d[pageBytes+40]++; return d }},
		{"it was cut off", func(d []byte) []byte { return d[:8*pageBytes] }},
		{"has only 100 bytes", func(d []byte) []byte { return d[:100] }},
		{"its header contains the ID 77", func(d []byte) []byte {
			binary.LittleEndian.PutUint64(d[root*pageBytes:], 77)
			return d
		}},
		{"neither branch nor leaf", func(d []byte) []byte { d[root*pageBytes+8] = 0x20; return d }},
		{"impossible number of keys", func(d []byte) []byte { d[root*pageBytes+11] = 0xff; return d }},
		{"lies outside of the page", func(d []byte) []byte { d[root*pageBytes+16+11] = 0xff; return d }},
	} {
		path := filepath.Join(t.TempDir(), "db")
		must(t, os.WriteFile(path, c.damage(append([]byte(nil), sound...)), 0o600))
		problems, err := backend.Check(context.Background(), path)
		must(t, err)
		if len(problems) == 0 || !strings.Contains(strings.Join(problems, "\n"), c.want) {
			t.Errorf("want a problem containing %q, got %q", c.want, problems)
		}
		if _, err := backend.Open(backend.Config{Path: path}); !errors.Is(err, backend.ErrCorrupt) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Open returned %v, want an error containing %q", err, c.want)
		}
		if _, err := backend.OpenFile(t.Context(), path); !errors.Is(err, backend.ErrCorrupt) {
			t.Errorf("OpenFile returned %v, want ErrCorrupt", err)
		}
	}
}

// TestOneMetaPageIsEnough checks that a file can be opened if one of its two meta pages is damaged.
func TestOneMetaPageIsEnough(t *testing.T) {
	sound, err := os.ReadFile(soundFile(t))
	must(t, err)
	for page := range 2 {
		data := append([]byte(nil), sound...)
		data[page*pageBytes+60]++
		path := filepath.Join(t.TempDir(), "db")
		must(t, os.WriteFile(path, data, 0o600))
		b, err := backend.Open(backend.Config{Path: path})
		must(t, err)
		must(t, b.Close())
	}
}
