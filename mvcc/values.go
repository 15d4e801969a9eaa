package mvcc

import (
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

const (
	// chunkKeys is the number of keys that a long read handles at once. For each chunk, the read locks the index once,
	// opens one view of the database, and allocates the memory for all keys and values together.
	chunkKeys = 1000
	// searchKeys is the number of revisions that are searched together. Their values stay in the processor's cache
	// until they are checked.
	searchKeys = 64
	// pairBytes is the memory that a decoded pair takes in addition to its key and value.
	pairBytes = int64(unsafe.Sizeof(mvccpb.KeyValue{}) + unsafe.Sizeof(uintptr(0)))
)

// buffer is the scratch space of a read. Store.buffers recycles it.
// BenchmarkPage/random shows the gain.
type buffer struct {
	found []index.Found
	keys  []byte   // the memory of the keys in found, after index.Peek
	order []int32  // indexes in found of the pairs to read from the database; fetch sorts them by revision
	raw   [][]byte // encoded pairs, in the order of found; they are valid until the view is closed

	searched struct{ keys, values [searchKeys][]byte } // the arguments of View.GetAll
}

func (s *Store) buffer() *buffer { return s.buffers.Get().(*buffer) }

func (s *Store) release(b *buffer) {
	clear(b.found) // so that the pool keeps no keys in memory
	clear(b.raw)
	clear(b.searched.values[:])
	s.buffers.Put(b)
}

// withoutValue sets all fields of kv but the value, which the index does not have.
func withoutValue(kv *mvccpb.KeyValue, f *index.Found, key []byte) {
	kv.Key, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease = key, f.Created, f.Rev.Main, f.Version, f.Lease
}

// decode decodes raw into kv, which then refers to the memory of raw. If keysOnly is set, kv gets no value, and does
// not refer to raw.
func decode(kv *mvccpb.KeyValue, f *index.Found, raw []byte, keysOnly bool) error {
	if err := kv.UnmarshalVTUnsafe(raw); err != nil {
		return fmt.Errorf("%w: revision %v: %w", ErrCorrupt, f.Rev, err)
	}
	if keysOnly {
		kv.Key, kv.Value = []byte(f.Key), nil
	}
	return nil
}

// load reads the pairs in buf, and returns res.KVs with these pairs appended. It adds their memory to res.Bytes. If the
// total exceeds opt.MaxBytes, load leaves the pairs incomplete, because the read fails anyway.
func (s *Store) load(res *RangeResult, buf *buffer, opt RangeOptions) ([]*mvccpb.KeyValue, error) {
	dst, keysOnly := res.KVs, opt.KeysOnly
	res.Bytes += int64(len(buf.found)) * pairBytes
	kvs := make([]mvccpb.KeyValue, len(buf.found))
	for i := range kvs {
		dst = append(dst, &kvs[i])
	}
	buf.order = buf.order[:0]
	if keysOnly {
		res.Bytes += buf.loadKeys(kvs)
	} else {
		for i := range kvs {
			buf.order = append(buf.order, int32(i))
		}
	}
	if len(buf.order) == 0 {
		return dst, nil
	}
	view := s.view()
	defer view.Close()
	if err := buf.fetch(&view); err != nil {
		return nil, err
	}
	size := 0
	for _, i := range buf.order {
		size += len(buf.raw[i])
	}
	if keysOnly {
		size = 0 // nothing has to be copied, because decode takes the keys from the index
	}
	res.Bytes += int64(size)
	if opt.exceeds(res.Bytes) {
		return dst, nil
	}
	arena := make([]byte, 0, size)
	for _, i := range buf.order {
		raw := buf.raw[i]
		if !keysOnly {
			from := len(arena)
			arena = append(arena, raw...)
			raw = arena[from:len(arena):len(arena)]
		}
		if err := decode(&kvs[i], &buf.found[i], raw, keysOnly); err != nil {
			return nil, view.damaged(err)
		}
	}
	return dst, nil
}

// loadKeys sets the KVs for a read without values. The index has all other fields of a KV if the KV is the newest
// change of its key. Otherwise loadKeys appends the position of the KV to b.order, so that it is read from the
// database. loadKeys returns the memory that the keys take.
func (b *buffer) loadKeys(kvs []mvccpb.KeyValue) int64 {
	size := 0
	for i := range b.found {
		size += len(b.found[i].Key)
	}
	arena := make([]byte, 0, size)
	for i := range b.found {
		f := &b.found[i]
		if f.Version == 0 {
			b.order = append(b.order, int32(i))
			continue
		}
		from := len(arena)
		arena = append(arena, f.Key...)
		withoutValue(&kvs[i], f, arena[from:len(arena):len(arena)])
	}
	return int64(size)
}

// errStop ends a scan early.
var errStop = errors.New("stop")

// fetch fills b.raw with the encoded pairs whose positions are in b.order. It reads them in the order of their
// revisions, because pairs with similar revisions are close to each other in the file. It checks all pairs.
func (b *buffer) fetch(view *checkedView) error {
	b.raw = slices.Grow(b.raw[:0], len(b.found))[:len(b.found)]
	byRevision := func(i, j int32) int { return b.found[i].Rev.Compare(b.found[j].Rev) }
	if !slices.IsSortedFunc(b.order, byRevision) {
		slices.SortFunc(b.order, byRevision)
	}
	next, err := b.scanIfDense(view)
	if err != nil {
		return err
	}
	for group := range slices.Chunk(b.order[next:], searchKeys) {
		if err := b.search(view, group); err != nil {
			return err
		}
	}
	return nil
}

// search does the work of fetch for at most searchKeys positions, without a scan.
func (b *buffer) search(view *checkedView, positions []int32) error {
	keys, values := b.searched.keys[:len(positions)], b.searched.values[:len(positions)]
	for n, i := range positions {
		keys[n] = revision.AppendKey(keys[n][:0], b.found[i].Rev, false)
	}
	view.GetAll(keys, values)
	for n, i := range positions {
		b.raw[i] = values[n]
		if err := view.checkPair(&b.found[i], values[n]); err != nil {
			return err
		}
	}
	return nil
}
