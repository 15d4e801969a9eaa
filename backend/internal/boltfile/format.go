package boltfile

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
)

// The format of bbolt's pages. All numbers are little endian on the supported machines.
//
//	page    id u64 | flags u16 | count u16 | overflow u32 | elements
//	meta    page header | magic u32 | version u32 | pageSize u32 | flags u32
//	        | root u64 | sequence u64 | freelist u64 | pages u64 | txid u64 | fnv-1a checksum of the fields from magic to txid u64
//	branch  count x (pos u32 | ksize u32 | child u64)           pos is relative to the element
//	leaf    count x (flags u32 | pos u32 | ksize u32 | vsize u32)
//	bucket  the value of a leaf element with flag 1: root u64 | sequence u64, and if root is 0,
//	        an inline page with the content of the bucket
//	free    count x id u64                                      if count is 65535, the first id is the real count
const (
	// MetaPages is the number of meta pages. They are the first pages of the file.
	MetaPages = 2

	pageHeaderBytes = 16
	elementBytes    = 16
	bucketBytes     = 16
	metaBytes       = 64
	boltMagic       = 0xED0CDAED
	boltVersion     = 2
	flagBranch      = 0x01
	flagLeaf        = 0x02
	flagMeta        = 0x04
	flagFreelist    = 0x10
	flagBucket      = 0x01 // flag of an element in a leaf
)

var le = binary.LittleEndian

// page is a page with its decoded header.
type page struct {
	id       uint64
	flags    uint16
	count    uint64 // number of elements
	overflow uint64 // number of overflow pages
	data     []byte // starts with the header
}

// parsePage decodes the header at the start of data. It checks nothing.
func parsePage(data []byte) page {
	return page{
		id: le.Uint64(data), flags: le.Uint16(data[8:]), count: uint64(le.Uint16(data[10:])),
		overflow: uint64(le.Uint32(data[12:])), data: data,
	}
}

// putHeader encodes the header at the start of pg.data.
func (pg page) putHeader() {
	le.PutUint64(pg.data, pg.id)
	le.PutUint16(pg.data[8:], pg.flags)
	le.PutUint16(pg.data[10:], uint16(pg.count))
	le.PutUint32(pg.data[12:], uint32(pg.overflow))
}

// treeProblem returns the reason why pg cannot be a branch or a leaf at position id in a file with the given number of
// pages, or "" if it can.
func (pg *page) treeProblem(id, pages uint64) string {
	switch {
	case pg.id != id:
		return fmt.Sprintf("its header contains the ID %d", pg.id)
	case pg.flags != flagBranch && pg.flags != flagLeaf:
		return fmt.Sprintf("neither branch nor leaf (flags %#x)", pg.flags)
	case pg.overflow >= pages-id:
		return "extends beyond the end of the file"
	}
	return ""
}

// isFreeList reports whether pg can be a free list at position id in a file with the given number of pages.
func (pg *page) isFreeList(id, pages uint64) bool {
	return pg.id == id && pg.flags == flagFreelist && pg.overflow < pages-id
}

// elementsEnd returns the offset after the last element, where the keys and values start.
func (pg *page) elementsEnd() uint64 { return pageHeaderBytes + pg.count*elementBytes }

// element contains the offsets of a key and its value within a page: the key is at [key,value), and the value at
// [value,end). In a branch, an element has a child instead of a value.
type element struct {
	key, value, end uint64
	child           uint64
}

// element decodes element i. pg.data must reach up to elementsEnd. The offsets in the result are not checked.
func (pg *page) element(i uint64) element {
	at := pageHeaderBytes + i*elementBytes
	e := pg.data[at:][:elementBytes]
	if pg.flags == flagBranch {
		key := at + uint64(le.Uint32(e))
		end := key + uint64(le.Uint32(e[4:]))
		return element{key: key, value: end, end: end, child: le.Uint64(e[8:])}
	}
	key := at + uint64(le.Uint32(e[4:]))
	value := key + uint64(le.Uint32(e[8:]))
	return element{key: key, value: value, end: value + uint64(le.Uint32(e[12:]))}
}

// isBucket reports whether the value of element i of a leaf is a bucket.
func (pg *page) isBucket(i uint64) bool {
	return le.Uint32(pg.data[pageHeaderBytes+i*elementBytes:])&flagBucket != 0
}

// pair returns the key and the value of element i. ok is false if they lie outside of pg.data.
func (pg *page) pair(i uint64) (key, value []byte, ok bool) {
	e := pg.element(i)
	if e.end > uint64(len(pg.data)) {
		return nil, nil, false
	}
	return pg.data[e.key:e.value], pg.data[e.value:e.end], true
}

// boltMeta is a state of the file, as described by a meta page. pages is the number of pages in the
// file, including free ones. freeList is the first page of the stored free list, or noFreeList.
type boltMeta struct{ offset, pageSize, root, freeList, pages, txid uint64 }

// metaAt returns the meta page at an offset of a file, or nil if there is no valid one.
func metaAt(file []byte, offset uint64) *boltMeta {
	if offset+pageHeaderBytes+metaBytes > uint64(len(file)) {
		return nil
	}
	m := file[offset+pageHeaderBytes:][:metaBytes]
	if le.Uint32(m) != boltMagic || le.Uint32(m[4:]) != boltVersion || le.Uint64(m[metaBytes-8:]) != metaSum(m) {
		return nil
	}
	return &boltMeta{
		offset: offset, pageSize: uint64(le.Uint32(m[8:])),
		root: le.Uint64(m[16:]), freeList: le.Uint64(m[32:]), pages: le.Uint64(m[40:]), txid: le.Uint64(m[48:]),
	}
}

// newestMeta returns the valid meta page with the highest transaction ID. The second meta page
// starts after the first page, so if the first one is damaged, newestMeta has to try all page sizes.
func newestMeta(file []byte) *boltMeta {
	newest := metaAt(file, 0)
	for size := uint64(1024); size <= 1<<24; size *= 2 {
		if newest != nil && newest.pageSize != size {
			continue
		}
		if m := metaAt(file, size); m != nil && m.pageSize == size && (newest == nil || m.txid > newest.txid) {
			newest = m
		}
	}
	return newest
}

// put encodes m as the meta page at the start of data. It does not change the fields that boltMeta lacks. bbolt
// expects states with even transaction IDs in meta page 0, and the others in meta page 1.
func (m *boltMeta) put(data []byte) {
	page{id: m.txid % MetaPages, flags: flagMeta, data: data}.putHeader()
	meta := data[pageHeaderBytes:][:metaBytes]
	le.PutUint32(meta, boltMagic)
	le.PutUint32(meta[4:], boltVersion)
	le.PutUint32(meta[8:], uint32(m.pageSize))
	le.PutUint64(meta[16:], m.root)
	le.PutUint64(meta[32:], m.freeList)
	le.PutUint64(meta[40:], m.pages)
	le.PutUint64(meta[48:], m.txid)
	le.PutUint64(meta[metaBytes-8:], metaSum(meta))
}

func metaSum(meta []byte) uint64 {
	sum := fnv.New64a()
	sum.Write(meta[:metaBytes-8])
	return sum.Sum64()
}
