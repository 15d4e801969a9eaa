package simulation

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// This file chooses the bytes that a step damages.

// A page of bbolt begins with a header and its elements.
const (
	headerBytes, elementBytes   = 16, 16
	countOffset, overflowOffset = 10, 12 // in the header: the numbers of elements and of overflow pages
	childOffset                 = 8      // in an element of a branch
)

// region is a part of a file.
type region struct {
	kind     string // for a page, its type in bbolt
	from, to int
}

// damageDatabase damages a page, which is in use in most cases.
func (r *run) damageDatabase(m *cluster.Member) {
	data, err := os.ReadFile(m.DatabaseFile())
	r.must(err)
	pages := r.pagesOf(data)
	kind := oneOf(r.rng, "leaf", "leaf", "leaf", "leaf", "leaf", "small", "small", "branch", "branch", "meta", "free")
	if len(pages[kind]) == 0 {
		kind = "small"
	}
	r.damageRegion(m, m.DatabaseFile(), data, oneOf(r.rng, pages[kind]...))
}

// damageFile damages any part of a file, if that file exists.
func (r *run) damageFile(m *cluster.Member, path string) {
	if data, err := os.ReadFile(path); err == nil && len(data) > 0 {
		r.damageRegion(m, path, data, region{"file", 0, len(data)})
	}
}

// pagesOf returns the pages of a database by their type. The type "small" has the roots of all buckets but Key.
func (r *run) pagesOf(data []byte) map[string][]region {
	path := filepath.Join(r.t.TempDir(), "db") // a running member has locked the original
	r.must(os.WriteFile(path, data, 0o600))
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, PreLoadFreelist: true})
	r.must(err)
	defer db.Close()
	tx, err := db.Begin(false)
	r.must(err)
	defer tx.Rollback()
	small := map[int]bool{int(tx.Cursor().Bucket().Root()): true}
	r.must(tx.ForEach(func(name []byte, b *bolt.Bucket) error {
		small[int(b.Root())] = b.Root() != 0 && string(name) != "key"
		return nil
	}))
	pages, size := map[string][]region{}, db.Info().PageSize
	for id := 0; id*size < int(tx.Size()); id++ {
		info, err := tx.Page(id)
		r.must(err)
		if info.Type != "free" {
			id += info.OverflowCount
		}
		page := region{info.Type, info.ID * size, (id + 1) * size}
		if pages[info.Type] = append(pages[info.Type], page); small[info.ID] {
			pages["small"] = append(pages["small"], page)
		}
	}
	return pages
}

// damageRegion inverts a bit, or replaces a block with zeros or junk. data is the content of the file.
func (r *run) damageRegion(m *cluster.Member, path string, data []byte, in region) {
	used := max(1, len(bytes.TrimRight(data[in.from:in.to], "\x00")))
	at := in.from + r.rng.IntN(min(used, oneOf(r.rng, used, used, headerBytes+4*elementBytes)))
	how, bit := oneOf(r.rng, "a flipped bit", "a flipped bit", "zeros", "junk"), byte(1)<<r.rng.IntN(8)
	switch offset := at - in.from; { // the package comment explains both exceptions
	case !m.Running() || in.kind == "file":
	case offset >= overflowOffset && offset < headerBytes:
		at = in.from + countOffset
	case in.kind == "branch" && mayCloseCycle(data[in.from:in.to], offset):
		at += 2 // the child then lies outside of the file
	}
	wrong := []byte{data[at] ^ bit}
	if how != "a flipped bit" {
		size := oneOf(r.rng, 512, 4096)
		at -= at % size
		wrong = make([]byte, min(size, in.to-at))
	}
	if how == "junk" {
		for i := range wrong {
			wrong[i] = byte(r.rng.Uint32())
		}
	}
	r.note("%s of %s gets %s: %d bytes at offset %d of the %s at %d, the first from %02x to %02x",
		filepath.Base(path), m.Name, how, len(wrong), at-in.from, in.kind, in.from, data[at], wrong[0])
	m.Overwrite(path, int64(at), wrong)
}

// mayCloseCycle reports whether a flipped bit at an offset of a branch can make it point to another page of the file.
// Even if that page is no ancestor of the branch now, a later commit may reuse it for one.
func mayCloseCycle(branch []byte, offset int) bool {
	elements, inElement := int(binary.NativeEndian.Uint16(branch[countOffset:])), offset%elementBytes
	return offset >= headerBytes && offset < headerBytes+elements*elementBytes &&
		inElement >= childOffset && inElement < childOffset+2
}
