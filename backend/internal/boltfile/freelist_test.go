package boltfile_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// listedFile creates a file that contains a list of its free pages. The number of free pages is at
// least the given one. bbolt writes such files by default, and so does etcd if NoFreelistSync is off.
// The file contains the even revisions from 2 to 198.
func listedFile(t testing.TB, pageSize, free int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bolt.Open(path, 0o600, &bolt.Options{PageSize: pageSize, NoSync: true})
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		for bucket := range schema.BucketCount {
			_, err := tx.CreateBucket(bucket.Bytes())
			must(t, err)
		}
		b := tx.Bucket(schema.Key.Bytes())
		for i := 2; i < 200; i++ {
			must(t, b.Put(revKey(i), listedValue(i)))
		}
		return b.Put(revKey(201), make([]byte, free*pageSize))
	}))
	must(t, db.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket(schema.Key.Bytes())
		for i := 3; i < 202; i += 2 {
			must(t, b.Delete(revKey(i)))
		}
		return nil
	}))
	must(t, db.Close())
	return path
}

func listedValue(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 500) }

// storedList is a file with a stored free list that a test will damage.
type storedList struct {
	data []byte
	meta *boltfile.Meta
	page []byte // starting at the header of the list
}

func readList(t testing.TB, path string) *storedList {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	m := boltfile.NewestMeta(data)
	if m.FreeList == boltfile.NoFreeList {
		t.Fatal("there is no free list in the file")
	}
	return &storedList{data: data, meta: m, page: data[m.FreeList*m.PageSize:]}
}

func (l *storedList) count() uint16     { return binary.LittleEndian.Uint16(l.page[10:]) }
func (l *storedList) setCount(n uint16) { binary.LittleEndian.PutUint16(l.page[10:], n) }
func (l *storedList) entry(i int) []byte {
	return l.page[boltfile.PageHeaderBytes+8*i:][:8]
}
func (l *storedList) set(i int, id uint64) { binary.LittleEndian.PutUint64(l.entry(i), id) }

// move makes the newest meta page refer to another page as the free list.
func (l *storedList) move(id uint64) {
	m := *l.meta
	m.FreeList = id
	m.Put(l.data[m.Offset:])
}

var listDamage = []struct {
	name, want string // want is part of the checker's message
	damage     func(*storedList)
}{
	{"sound", "", func(*storedList) {}},
	{"out of order", "", func(l *storedList) {
		last := int(l.count()) - 1
		first := binary.LittleEndian.Uint64(l.entry(0))
		copy(l.entry(0), l.entry(last))
		l.set(last, first)
	}},
	{"the root of the tree", "listed, but in use, the first is page", func(l *storedList) { l.set(0, l.meta.Root) }},
	{"every page", "listed, but in use, the first is page", func(l *storedList) {
		for i := range int(l.count()) {
			l.set(i, uint64(i+boltfile.MetaPages))
		}
	}},
	{"the list itself", "listed, but in use, the first is page", func(l *storedList) { l.set(0, l.meta.FreeList) }},
	{"a meta page", "listed, but not among the", func(l *storedList) { l.set(0, 1) }},
	{"beyond the end", "listed, but not among the", func(l *storedList) { l.set(int(l.count())-1, 1<<40) }},
	{"twice", "1 pages are listed twice", func(l *storedList) { copy(l.entry(1), l.entry(0)) }},
	{"missing", "1 pages are neither listed nor in use", func(l *storedList) { l.setCount(l.count() - 1) }},
	{"none listed", "neither listed nor in use", func(l *storedList) { l.setCount(0) }},
	{"a count beyond the page", "which do not fit into its pages", func(l *storedList) { l.setCount(60000) }},
	{"a long count of nonsense", "which do not fit into its pages", func(l *storedList) { l.setCount(boltfile.LongFreeList); l.set(0, 1<<62) }},
	{"the page says it is another", "holds something else", func(l *storedList) { l.page[0]++ }},
	{"the page is of another kind", "holds something else", func(l *storedList) { l.page[8] = boltfile.FlagLeaf }},
	{"the page has no end", "holds something else", func(l *storedList) { l.page[15] = 0x7f }},
	{"the list is in a tree", "holds something else", func(l *storedList) { l.move(l.meta.Root) }},
	{"the list is nowhere", "it should be on page 1099511627776", func(l *storedList) { l.move(1 << 40) }},
}

// TestFreeListIsVerified damages the stored free list, which bbolt reads regardless of its
// options. The checker must find the damage, and opening the file for writing must lose no data.
func TestFreeListIsVerified(t *testing.T) {
	sound := listedFile(t, os.Getpagesize(), 30)
	for _, c := range listDamage {
		t.Run(c.name, func(t *testing.T) {
			l := readList(t, sound)
			c.damage(l)
			examineList(t, write(t, l.data), c.want)
			for name, change := range writers {
				path := write(t, l.data)
				must(t, change(path))
				checkEven(t, name, path)
			}
		})
	}
}

func write(t testing.TB, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	must(t, os.WriteFile(path, data, 0o600))
	return path
}

func examineList(t *testing.T, path, want string) {
	t.Helper()
	problems, freeList, err := backend.Examine(context.Background(), path)
	must(t, err)
	if len(problems) > 0 {
		t.Errorf("no data is damaged, but got problems %v", problems)
	}
	if got := strings.Join(freeList, "\n"); want == "" && got != "" || !strings.Contains(got, want) {
		t.Errorf("free list problems: %q, want %q", got, want)
	}
}

// writers contains all ways to open a file for writing. Each allocates more pages than are free.
var writers = map[string]func(path string) error{
	"server": func(path string) error { return writeMuch(backend.Config{Path: path, NoSync: true}) },
	"server that has walked the file": func(path string) error {
		f, err := backend.OpenFile(context.Background(), path)
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
		return writeMuch(backend.Config{Path: path, NoSync: true, Walked: f.Walk(), FreelistArray: true})
	},
	"edit": func(path string) error {
		return backend.Edit(path, []backend.Op{{Bucket: schema.Meta, Key: []byte("k"), Value: make([]byte, 1<<20)}})
	},
	"restore": func(path string) error {
		db, err := backend.OpenCopy(path, 1<<30, nil)
		if err != nil {
			return err
		}
		for range 3 {
			if err := db.Update(func(tx *bolt.Tx) error { return tx.Bucket(schema.Meta.Bytes()).Put([]byte("k"), make([]byte, 1<<18)) }); err != nil {
				return err
			}
		}
		return backend.CloseBolt(db)
	},
	"defrag": func(path string) error {
		b, err := backend.Open(backend.Config{Path: path})
		if err != nil {
			return err
		}
		_, err = b.Defrag(context.Background(), backend.DefragOptions{})
		return errors.Join(err, b.Close())
	},
}

func writeMuch(cfg backend.Config) error {
	b, err := backend.Open(cfg)
	if err != nil {
		return err
	}
	for i := 300; i < 600; i++ {
		put(b, i, strings.Repeat("new", 300))
		if i%50 == 0 {
			if err := b.Flush(context.Background()); err != nil {
				return err
			}
		}
	}
	return b.Close()
}

// checkEven checks that the file is sound, has no stored free list, and still contains the even
// revisions of listedFile unchanged.
func checkEven(t *testing.T, name, path string) {
	t.Helper()
	examineList(t, path, "")
	data, err := os.ReadFile(path)
	must(t, err)
	if m := boltfile.NewestMeta(data); m.FreeList != boltfile.NoFreeList {
		t.Errorf("%s: there is a free list on page %d", name, m.FreeList)
	}
	f, err := backend.OpenFile(context.Background(), path)
	must(t, err)
	defer f.Close()
	next := 2
	must(t, f.Scan(schema.Key, nil, revKey(200), func(k, v []byte) error {
		if !bytes.Equal(k, revKey(next)) || !bytes.Equal(v, listedValue(next)) {
			return fmt.Errorf("%s: revision %d is %x with %d bytes", name, next, k, len(v))
		}
		next += 2
		return nil
	}))
	if next != 200 {
		t.Errorf("%s: the revisions end before %d", name, next)
	}
}

// TestLongFreeList checks lists with 65535 entries or more, which store their length in the first entry.
func TestLongFreeList(t *testing.T) {
	const free = 70000
	l := readList(t, listedFile(t, 1024, free))
	if l.count() != boltfile.LongFreeList || binary.LittleEndian.Uint64(l.entry(0)) < free {
		t.Fatalf("the list has %d entries", l.count())
	}
	examineList(t, write(t, l.data), "")
	l.set(free, l.meta.Root)
	path := write(t, l.data)
	examineList(t, path, "1 pages are listed, but in use")
	must(t, writeMuch(backend.Config{Path: path, NoSync: true}))
	checkEven(t, "server", path)
}

// TestOlderStateWithAnotherFreeList damages the newest meta page. The previous state and its free
// list must then be used.
func TestOlderStateWithAnotherFreeList(t *testing.T) {
	path := listedFile(t, os.Getpagesize(), 30)
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	must(t, err)
	for range 2 { // two states that differ only in their free lists
		must(t, db.Update(func(tx *bolt.Tx) error { return tx.Bucket(schema.Meta.Bytes()).Put([]byte("k"), nil) }))
	}
	must(t, db.Close())
	l := readList(t, path)
	newest := l.meta.FreeList
	l.data[l.meta.Offset+boltfile.PageHeaderBytes+40]++
	path = write(t, l.data)
	l = readList(t, path)
	if l.meta.FreeList == newest {
		t.Fatal("both states have the same list")
	}
	l.set(0, l.meta.Root)
	path = write(t, l.data)
	examineList(t, path, "1 pages are listed, but in use")
	must(t, writeMuch(backend.Config{Path: path, NoSync: true}))
	checkEven(t, "server", path)
}

// TestForgottenFreeListLeavesTheState checks that ForgetFreeList does not overwrite the newest
// state. In a snapshot, either of the two meta pages may contain this state, whatever its
// transaction ID.
func TestForgottenFreeListLeavesTheState(t *testing.T) {
	sound := readList(t, listedFile(t, os.Getpagesize(), 30))
	for page := range uint64(boltfile.MetaPages) {
		data := bytes.Clone(sound.data)
		meta := bytes.Clone(data[sound.meta.Offset:][:boltfile.PageHeaderBytes+boltfile.MetaBytes])
		copy(data[page*sound.meta.PageSize:], meta)
		data[(1-page)*sound.meta.PageSize+boltfile.PageHeaderBytes]++ // invalidate the other meta page
		path := write(t, data)
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		must(t, err)
		must(t, boltfile.ForgetFreeList(f))
		must(t, f.Close())
		changed, err := os.ReadFile(path)
		must(t, err)
		if !bytes.Equal(changed[page*sound.meta.PageSize:][:len(meta)], meta) {
			t.Errorf("the state in meta page %d was overwritten", page)
		}
		m := boltfile.NewestMeta(changed)
		if m.FreeList != boltfile.NoFreeList || m.Root != sound.meta.Root || m.Pages != sound.meta.Pages || m.Txid <= sound.meta.Txid ||
			m.Txid%boltfile.MetaPages != m.Offset/m.PageSize {
			t.Errorf("meta page %d: %+v became %+v", page, sound.meta, m)
		}
	}
}

// TestFreeListOfLargeFile checks that opening a large file for writing stores the free list that
// bbolt would otherwise have to build. The list is stored in free pages, or after the last page if
// not enough free pages are adjacent.
func TestFreeListOfLargeFile(t *testing.T) {
	for name, free := range map[string]int{"much is free": 2 * boltfile.ListedPages, "little is free": 1} {
		t.Run(name, func(t *testing.T) {
			path := listedFile(t, 1024, free)
			db, err := bolt.Open(path, 0o600, &bolt.Options{NoFreelistSync: true, NoSync: true})
			must(t, err)
			must(t, db.Update(func(tx *bolt.Tx) error {
				value := make([]byte, 1024*boltfile.ListedPages/2)
				return errors.Join(tx.Bucket(schema.Meta.Bytes()).Put([]byte("a"), value), tx.Bucket(schema.Meta.Bytes()).Put([]byte("b"), value))
			}))
			must(t, db.Close())
			for range 2 { // the second time, the file already has a list
				b, err := backend.Open(backend.Config{Path: path, NoSync: true})
				must(t, err)
				census, err := b.Census(t.Context(), 0)
				must(t, err)
				listed := int(census.Free)
				must(t, b.Close())
				l := readList(t, path)
				if int(l.count()) != listed || listed == 0 {
					t.Errorf("the list has %d pages, but %d are free", l.count(), listed)
				}
				examineList(t, path, "")
			}
			must(t, writeMuch(backend.Config{Path: path, NoSync: true}))
			checkEven(t, "server", path)
		})
	}
}

// TestOpenCopyTakesLittleMemory checks that OpenCopy allocates only a few bytes per page of the
// file. A map with an entry for each page would take much more.
func TestOpenCopyTakesLittleMemory(t *testing.T) {
	const pages = 16 << 10
	path := filepath.Join(t.TempDir(), "db")
	must(t, backend.Edit(createEmpty(t, path), []backend.Op{{Bucket: schema.Meta, Key: []byte("k"), Value: make([]byte, pages*4096)}}))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	db, err := backend.OpenCopy(path, 1<<30, nil)
	runtime.ReadMemStats(&after)
	must(t, err)
	must(t, backend.CloseBolt(db))
	if perPage := (after.TotalAlloc - before.TotalAlloc) / pages; perPage > 24 {
		t.Errorf("OpenCopy allocated %d bytes per page", perPage)
	}
}

func createEmpty(t *testing.T, path string) string {
	b, err := backend.Open(backend.Config{Path: path})
	must(t, err)
	must(t, b.Close())
	return path
}
