package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/internal/trust"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

const sealedRevisions = 3000

// sealed returns the path of a sealed file with free pages and overflow pages, and its content.
func sealed(t *testing.T) (path, content string) {
	b := open(t, Config{largeBytes: 1})
	var deletions []Op
	for i := 2; i < sealedRevisions; i++ {
		put(b, i, fmt.Sprintf("<%d>%s", i, strings.Repeat("v", i*37%3000)))
		if i%3 == 0 {
			deletions = append(deletions, Op{Bucket: schema.Key, Key: revKey(i), Delete: true})
		}
	}
	flush(t, b)
	background(t, b, deletions)
	_, err := b.Defrag(t.Context(), DefragOptions{}) // afterwards, each value is in the file only once
	must(t, err)
	background(t, b, []Op{{Bucket: schema.Key, Key: revKey(2), Delete: true}})
	content = dumpNow(t, b)
	closeAndCheck(t, b)
	return b.Path(), content
}

// startFrom opens a file as a member does, and reports whether pages were left out of the check.
func startFrom(t *testing.T, cfg Config) (b *Backend, quick bool) {
	t.Helper()
	file, err := OpenSealed(t.Context(), cfg.Path)
	must(t, err)
	must(t, file.Close())
	cfg.Walked = file.Walk()
	cfg.largeBytes = 1
	b = open(t, cfg)
	return b, b.trust().PagesUnchecked()
}

// changePage calls change with the page that contains a text, which must not be on an overflow page.
func changePage(t *testing.T, path, text string, change func(page []byte)) {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	at := bytes.Index(data, []byte(text))
	at -= at % dbfile.NewPageBytes
	if at < 0 || binary.LittleEndian.Uint64(data[at:]) != uint64(at/dbfile.NewPageBytes) {
		t.Fatalf("%q is not on the first page of a leaf", text)
	}
	change(data[at : at+dbfile.NewPageBytes])
	must(t, os.WriteFile(path, data, 0o600))
}

// A sealed file opens without a check of its revisions. The check follows while they change.
func TestSeal(t *testing.T) {
	path, content := sealed(t)
	problems, freeList, err := Examine(t.Context(), path)
	if len(problems)+len(freeList) > 0 || err != nil {
		t.Fatalf("another program cannot rely on the sealed file: %q, %q, %v", problems, freeList, err)
	}
	b, quick := startFrom(t, Config{Path: path})
	if !quick || dumpNow(t, b) != content {
		t.Fatalf("the start has used the seal: %v; otherwise, the content has changed", quick)
	}
	if _, err := os.Stat(trust.SealPath(path)); err == nil {
		t.Error("the seal is still there, so a crash at a damaged page would repeat itself")
	}
	chunks := 0
	ctx := pace.Observe(t.Context(), func() {
		chunks++
		put(b, sealedRevisions+chunks, "new")
		flush(t, b)
		background(t, b, []Op{{Bucket: schema.Key, Key: revKey(1 + 300*chunks), Delete: true}})
	})
	must(t, b.CompleteCheck(ctx))
	if chunks == 0 {
		t.Error("the check had only one chunk")
	}
	closeAndCheck(t, b)
}

func TestBrokenSeal(t *testing.T) {
	for name, breakSeal := range map[string]func(t *testing.T, path string){
		"another program commits": func(t *testing.T, path string) {
			db, err := bolt.Open(path, 0o600, nil) // stores a free list, too
			must(t, err)
			must(t, db.Update(func(tx *bolt.Tx) error { return tx.Bucket(schema.Meta.Bytes()).Put([]byte("k"), nil) }))
			must(t, db.Close())
		},
		"the free list is damaged":     func(t *testing.T, path string) { flipInFreeList(t, path, 16) },
		"its header claims more pages": func(t *testing.T, path string) { flipInFreeList(t, path, 12) },
		"the seal is cut off": func(t *testing.T, path string) {
			must(t, os.Truncate(trust.SealPath(path), 20))
		},
		"a crash": func(t *testing.T, path string) {
			b, _ := startFrom(t, Config{Path: path})
			b.Abandon()
			_ = b.Close()
		},
		"a run without syncs": func(t *testing.T, path string) {
			b, _ := startFrom(t, Config{Path: path, NoSync: true})
			closeAndCheck(t, b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			path, content := sealed(t)
			breakSeal(t, path)
			b, quick := startFrom(t, Config{Path: path})
			if quick || dumpNow(t, b) != content {
				t.Errorf("the start has used the seal: %v; otherwise, the content has changed", quick)
			}
			closeAndCheck(t, b)
		})
	}
}

// Damage in a sealed file is found after the start, and from then on before each start.
func TestDamageInSealedFile(t *testing.T) {
	for name, damage := range map[string]func(page []byte){
		"wrong ID":            func(page []byte) { page[0] ^= 1 },
		"too many keys":       func(page []byte) { page[11] ^= 0x40 },
		"overlaps a neighbor": func(page []byte) { page[12] += 2 },
		"key out of order":    func(page []byte) { page[16+binary.LittleEndian.Uint32(page[20:])] = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			path, _ := sealed(t)
			changePage(t, path, "<2434>", damage)
			b, quick := startFrom(t, Config{Path: path})
			if err := b.CompleteCheck(t.Context()); !quick || !errors.Is(err, ErrCorrupt) {
				t.Errorf("the start has used the seal: %v; the check returns %v", quick, err)
			}
			must(t, b.Close())
			if _, err := OpenSealed(t.Context(), path); !errors.Is(err, ErrCorrupt) {
				t.Errorf("the next start returns %v", err)
			}
		})
	}
}

// Before the backend is open, a damaged page must lead to an error. A panic would repeat itself at each start.
func TestScanOfSealedFile(t *testing.T) {
	path, _ := sealed(t)
	changePage(t, path, "<2434>", func(page []byte) { page[0] ^= 1 })
	file, err := OpenSealed(t.Context(), path)
	must(t, err)
	defer file.Close()
	if err := file.Scan(schema.Key, nil, nil, func(_, _ []byte) error { return nil }); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the scan returns %v", err)
	}
}

// flipInFreeList flips a bit at an offset in the stored free list of a sealed file.
func flipInFreeList(t *testing.T, path string, offset int) {
	var transaction, root, pages, list int
	_, err := fmt.Sscanf(trust.ReadSeal(path).FreeList, "transaction %d, root %d, %d pages, free list on page %d",
		&transaction, &root, &pages, &list)
	must(t, err)
	data, err := os.ReadFile(path)
	must(t, err)
	data[list*dbfile.NewPageBytes+offset] ^= 1
	must(t, os.WriteFile(path, data, 0o600))
}

func TestSealOfEarlierRelease(t *testing.T) {
	path, _ := sealed(t)
	line, _, _ := strings.Cut(trust.ReadSeal(path).FreeList, "\n")
	must(t, os.WriteFile(trust.SealPath(path), []byte(line+"\n"), 0o600))
	b, quick := startFrom(t, Config{Path: path})
	if !quick {
		t.Error("the start has read all pages")
	}
	closeAndCheck(t, b)
}

// Open reads the newest leaf before any check has seen it.
func TestDamagedLastLeafOfSealedFile(t *testing.T) {
	path, _ := sealed(t)
	data, err := os.ReadFile(path)
	must(t, err)
	at := bytes.Index(data, []byte("<2999>"))
	for at -= at % dbfile.NewPageBytes; binary.LittleEndian.Uint64(data[at:]) != uint64(at/dbfile.NewPageBytes); {
		at -= dbfile.NewPageBytes
	}
	clear(data[at : at+dbfile.NewPageBytes])
	must(t, os.WriteFile(path, data, 0o600))
	file, err := OpenSealed(t.Context(), path)
	must(t, err)
	must(t, file.Close())
	if _, err := Open(Config{Path: path, Walked: file.Walk()}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Open returns %v", err)
	}
}
