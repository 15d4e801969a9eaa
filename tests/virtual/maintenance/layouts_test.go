package maintenance

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"os"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// layout is the program whose defragmentation has arranged the pages of a file.
type layout string

const ownLayout, etcdLayout, release6Layout layout = "Upkeep", "etcd", "0.6.0"

// restartWith stops a member, rewrites its file as another program would, and starts it again.
func restartWith(t *testing.T, m *cluster.Member, l layout) {
	t.Helper()
	m.Stop()
	if l != ownLayout {
		path := m.DatabaseFile()
		if err := rewrite(path, path+".new", l); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	m.Restart()
}

type pair struct{ k, v []byte }

// rewrite copies a database as etcd does: with bbolt, which fills pages to 90 %.
func rewrite(from, to string, l layout) error {
	source, err := bolt.Open(from, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer source.Close()
	old, err := source.Begin(false)
	if err != nil {
		return err
	}
	defer old.Rollback()
	target, err := bolt.Open(to, 0o600, &bolt.Options{NoFreelistSync: true, NoSync: true})
	if err != nil {
		return err
	}
	var revisions []pair
	var keys *bolt.Bucket
	err = target.Update(func(tx *bolt.Tx) error {
		return old.ForEach(func(name []byte, from *bolt.Bucket) error {
			b, err := tx.CreateBucket(name)
			if err != nil {
				return err
			}
			b.FillPercent = 0.9
			if l == release6Layout && string(name) == schema.Key.Name() {
				for k, v := range pairsOf(from) {
					revisions = append(revisions, pair{k, v})
				}
				keys = b
				return b.Put([]byte("placeholder"), make([]byte, 2000)) // gives the bucket a page of its own
			}
			return from.ForEach(b.Put)
		})
	})
	if err != nil || keys == nil {
		target.Close()
		return err
	}
	if err := target.Close(); err != nil {
		return err
	}
	return appendWideLeaves(to, uint64(keys.Root()), revisions)
}

// appendWideLeaves replaces the tree of bucket Key, whose root is given, with the leaves that 0.6.0 wrote. These grow
// to several pages until they are well filled, however many keys that takes. bbolt cannot write them.
func appendWideLeaves(path string, root uint64, revisions []pair) error {
	file, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	le, pageSize := binary.LittleEndian, os.Getpagesize()
	meta := file[16:80]
	if other := file[pageSize+16:][:64]; le.Uint64(other[48:]) > le.Uint64(meta[48:]) {
		meta = other
	}
	out := bytes.Clone(file[:le.Uint64(meta[40:])*uint64(pageSize)])
	pagesOf := func(size int) int { return (size + pageSize - 1) / pageSize }
	var children []pair // the first key of each leaf, and its page
	for len(revisions) > 0 {
		n, size := 0, 16
		for ; n < len(revisions); n++ {
			next := size + elementBytes + len(revisions[n].k) + len(revisions[n].v)
			fill := float64(size) / float64(pagesOf(size)*pageSize)
			if fill >= 0.9 || fill >= 0.85 && pagesOf(next) > pagesOf(size) || pagesOf(size) >= 8 {
				break
			}
			size = next
		}
		children = append(children, pair{revisions[0].k, le.AppendUint64(nil, uint64(len(out)/pageSize))})
		out = appendPage(out, revisions[:n], false)
		revisions = revisions[n:]
	}
	name := schema.Key.Bytes()
	at := bytes.Index(out, le.AppendUint64(bytes.Clone(name), root))
	le.PutUint64(out[at+len(name):], uint64(len(out)/pageSize))
	out = appendPage(out, children, true)
	le.PutUint64(meta[40:], uint64(len(out)/pageSize))
	sum := fnv.New64a()
	sum.Write(meta[:56])
	le.PutUint64(meta[56:], sum.Sum64())
	copy(out, file[:2*pageSize])
	return os.WriteFile(path, out, 0o600)
}

// appendPage appends a leaf, or a branch whose values are the numbers of its children.
func appendPage(file []byte, pairs []pair, branch bool) []byte {
	le, pageSize := binary.LittleEndian, os.Getpagesize()
	page := make([]byte, 16+elementBytes*len(pairs))
	for i, p := range pairs {
		offset := 16 + elementBytes*i
		element := le.AppendUint32(le.AppendUint32(nil, uint32(len(page)-offset)), uint32(len(p.k)))
		page = append(page, p.k...)
		if branch {
			copy(page[offset:], append(element, p.v...))
			continue
		}
		copy(page[offset+4:], le.AppendUint32(element, uint32(len(p.v))))
		page = append(page, p.v...)
	}
	pages, flags := (len(page)+pageSize-1)/pageSize, uint16(2)
	if branch {
		flags = 1
	}
	le.PutUint64(page, uint64(len(file)/pageSize))
	le.PutUint16(page[8:], flags)
	le.PutUint16(page[10:], uint16(len(pairs)))
	le.PutUint32(page[12:], uint32(pages-1))
	return append(append(file, page...), make([]byte, pages*pageSize-len(page))...)
}
