package index

import (
	"encoding/binary"
	"errors"
	"slices"
)

// packedLeaf is a leaf in the encoding that checkpoints use. All numbers are varints of package binary; s marks the
// signed ones:
//
//	keys | bytes of all keys | keys with a lease | key...
//
//	key     shared | rest | bytes              shared: length of the prefix in common with the previous key
//	        main s | sub | size s              newest change; main and size are relative to those of the previous key
//	        version                            0 for a deletion, which lacks the next two numbers
//	        newest main - created | lease s
//	        older | change...                  number of older changes, and the changes, oldest first
//	change  newest main - main | sub<<1 | 1 if it is a deletion | size s, relative to that of the newest change
type packedLeaf struct {
	keys, leased int
	keyBytes     uint64
	first        string // lowest key
	data         []byte
	from         int // offset of the first key in data
	// newest is an upper bound for the main revisions in the leaf. It is 0 if the leaf was loaded from a checkpoint,
	// because the database is then known to have all its changes.
	newest int64
}

var errPacked = errors.New("a packed leaf of the index is damaged")

// appendPacked appends the packed form of neighbouring keys.
func appendPacked(dst []byte, items []item) []byte {
	keyBytes, leased := 0, 0
	for _, it := range items {
		keyBytes += len(it.key)
		if it.entry.lease != 0 {
			leased++
		}
	}
	dst = appendPackedHeader(dst, len(items), keyBytes, leased)
	var p packer
	for _, it := range items {
		dst = p.append(dst, it.key, it.entry)
	}
	return dst
}

func appendPackedHeader(dst []byte, keys, keyBytes, leased int) []byte {
	dst = binary.AppendUvarint(dst, uint64(keys))
	dst = binary.AppendUvarint(dst, uint64(keyBytes))
	return binary.AppendUvarint(dst, uint64(leased))
}

// packer packs keys in ascending order, each relative to the previous one.
type packer struct {
	before []byte // the previous key
	newest change // of the previous key
}

func (p *packer) append(dst []byte, key string, e *entry) []byte {
	shared := 0
	for shared < min(len(p.before), len(key)) && p.before[shared] == key[shared] {
		shared++
	}
	dst = binary.AppendUvarint(dst, uint64(shared))
	dst = binary.AppendUvarint(dst, uint64(len(key)-shared))
	dst = append(dst, key[shared:]...)
	dst = e.appendPacked(dst, p.newest)
	p.before = append(p.before[:shared], key[shared:]...)
	p.newest = e.newest
	return dst
}

func (e *entry) appendPacked(dst []byte, before change) []byte {
	dst = binary.AppendVarint(dst, e.newest.main-before.main)
	dst = binary.AppendUvarint(dst, uint64(e.newest.revision().Sub))
	dst = binary.AppendVarint(dst, int64(e.newest.bytes)-int64(before.bytes))
	dst = binary.AppendUvarint(dst, uint64(e.version))
	if !e.deleted() {
		dst = binary.AppendUvarint(dst, uint64(e.newest.main-e.created))
		dst = binary.AppendVarint(dst, e.lease)
	}
	older := e.history()
	dst = binary.AppendUvarint(dst, uint64(len(older)))
	for _, c := range older {
		dst = binary.AppendUvarint(dst, uint64(e.newest.main-c.main))
		dst = binary.AppendUvarint(dst, uint64(c.subDeletion))
		dst = binary.AppendVarint(dst, int64(c.bytes)-int64(e.newest.bytes))
	}
	return dst
}

// parsePacked returns the packed leaf in data. The leaf retains data.
func parsePacked(data []byte) (*packedLeaf, error) {
	d := decoder{data: data}
	keys, keyBytes, leased := d.uvarint(), d.uvarint(), d.uvarint()
	if keys > leafItems || leased > keys || keyBytes > keys*uint64(len(data)) {
		return nil, errPacked
	}
	p := &packedLeaf{keys: int(keys), leased: int(leased), keyBytes: keyBytes, data: data, from: len(data) - len(d.data)}
	r := p.read()
	if !r.next() {
		return nil, errPacked
	}
	p.first = string(r.key)
	return p, nil
}

// pack returns the packed form of a leaf's keys. There must be at least one.
func pack(items []item) *packedLeaf {
	return justPacked(slices.Clone(appendPacked(make([]byte, 0, 64*len(items)), items))) // cloned to drop the unused capacity
}

// justPacked is parsePacked for data that this process has just packed. An error is a bug, so it panics.
func justPacked(data []byte) *packedLeaf {
	p, err := parsePacked(data)
	if err != nil {
		panic("mvcc/index: " + err.Error())
	}
	return p
}

// unpack returns the keys in newly allocated memory. The data was either packed by this process or verified by
// checksum, so an error is a bug and unpack panics.
func (p *packedLeaf) unpack() []item {
	items, err := p.items()
	if err != nil {
		panic("mvcc/index: " + err.Error())
	}
	return items
}

func (p *packedLeaf) items() ([]item, error) {
	r := p.read()
	items := make([]item, p.keys, min(leafItems, p.keys+p.keys/8+1))
	entries := make([]entry, p.keys)
	keys := make([]byte, 0, p.keyBytes)
	for i := range items {
		if !r.next() || len(keys)+len(r.key) > cap(keys) {
			return nil, errPacked
		}
		from := len(keys)
		keys = append(keys, r.key...)
		entries[i] = r.entry
		if r.entry.older != nil {
			older := slices.Clone(*r.entry.older)
			entries[i].older = &older
		}
		items[i] = item{key: alias(keys[from:]), entry: &entries[i]}
	}
	if len(r.data) > 0 {
		return nil, errPacked
	}
	return items, nil
}

// read returns a reader positioned before the first key.
func (p *packedLeaf) read() packedReader {
	return packedReader{decoder: decoder{data: p.data[p.from:]}, left: p.keys}
}

// packedReader iterates over the keys of a packed leaf without unpacking it.
type packedReader struct {
	decoder
	left int
	// The current key and its history. They are valid until the reader advances to the next key.
	key   []byte
	entry entry
	older []change
	rest  []change // the changes in older that a compaction keeps
}

// next advances to the next key. It returns false after the last key, and if the data is damaged.
func (r *packedReader) next() bool {
	if r.left == 0 {
		return false
	}
	r.left--
	shared, rest := r.uvarint(), r.uvarint()
	if shared > uint64(len(r.key)) || rest > uint64(len(r.data)) {
		r.failed = true
		return false
	}
	r.key = append(r.key[:shared], r.data[:rest]...)
	r.data = r.data[rest:]
	r.readEntry()
	return !r.failed
}

func (r *packedReader) readEntry() {
	e := entry{newest: r.entry.newest}
	e.newest.main += r.varint()
	e.newest.subDeletion = uint32(r.uvarint()) << 1
	e.newest.bytes += uint32(r.varint())
	e.version = int64(r.uvarint())
	if !e.deleted() {
		e.created = e.newest.main - int64(r.uvarint())
		e.lease = r.varint()
	}
	older := r.uvarint()
	if older > uint64(len(r.data))/3 {
		r.failed = true
		return
	}
	if older > 0 {
		r.older = r.older[:0]
		for range older {
			c := e.newest
			c.main -= int64(r.uvarint())
			c.subDeletion = uint32(r.uvarint())
			c.bytes += uint32(r.varint())
			r.older = append(r.older, c)
		}
		e.older = &r.older
	}
	r.entry = e
}

// decoder reads varints. If one is missing or malformed, it sets failed, and all further reads return 0.
type decoder struct {
	data   []byte
	failed bool
}

func (d *decoder) uvarint() uint64 {
	if len(d.data) > 0 && d.data[0] < 0x80 { // the common case
		n := d.data[0]
		d.data = d.data[1:]
		return uint64(n)
	}
	n, size := binary.Uvarint(d.data)
	if size <= 0 {
		d.data, d.failed = nil, true
		return 0
	}
	d.data = d.data[size:]
	return n
}

func (d *decoder) varint() int64 {
	n := d.uvarint()
	return int64(n>>1) ^ -int64(n&1)
}
