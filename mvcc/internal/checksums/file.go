package checksums

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// A table is stored at the start of the checkpoint of the index. Numbers are little endian:
//
//	"upkeepcs" | header | block... | CRC-32C of all this, u32
//	block      blockHeader | entries
const magic = "upkeepcs"

type header struct{ Unknown, Purged, Blocks int64 }

type blockHeader struct {
	Main, Sub int64
	SubBits   uint8
	Entries   uint16
}

// ErrNone is returned by Read if the data does not start with a table.
var ErrNone = errors.New("there are no checksums")

var errDamaged = errors.New("the checksums of the changes are damaged")

// Write writes the entries up to a main revision.
func (v View) Write(w io.Writer, upTo int64) error {
	v.blocks = slices.Clone(v.blocks)
	v.pack()
	blocks := slices.DeleteFunc(v.blocks, func(b block) bool { return b.first.Main > upTo })
	if len(blocks) > 0 {
		last := &blocks[len(blocks)-1]
		last.data = last.data[:last.search(revision.Revision{Main: upTo + 1})*entryBytes]
	}
	sum := crc32.New(castagnoli)
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), 16<<10) // Flush returns the first error of any write
	_, _ = out.WriteString(magic)
	_ = binary.Write(out, binary.LittleEndian, header{min(v.Unknown, upTo), v.Purged, int64(len(blocks))})
	for _, b := range blocks {
		_ = binary.Write(out, binary.LittleEndian, blockHeader{b.first.Main, b.first.Sub, b.subBits, uint16(b.len())})
		_, _ = out.Write(b.data)
	}
	if err := out.Flush(); err != nil {
		return err
	}
	return binary.Write(w, binary.LittleEndian, sum.Sum32())
}

// Read reads a table, and returns it with its size in bytes. It may read further data from r.
func Read(r io.Reader) (t *Table, size int64, err error) {
	sum := crc32.New(castagnoli)
	in := io.TeeReader(bufio.NewReaderSize(r, 16<<10), sum)
	read := func(into any) bool {
		size += int64(binary.Size(into))
		return binary.Read(in, binary.LittleEndian, into) == nil
	}
	if start := make([]byte, len(magic)); !read(start) || string(start) != magic {
		return nil, 0, ErrNone
	}
	var h header
	if !read(&h) {
		return nil, 0, errDamaged
	}
	t = New(h.Unknown, h.Purged)
	for range h.Blocks {
		var b blockHeader
		if !read(&b) {
			return nil, 0, errDamaged
		}
		data := make([]byte, int(b.Entries)*entryBytes)
		if !read(data) {
			return nil, 0, errDamaged
		}
		t.view.blocks = append(t.view.blocks, block{revision.Revision{Main: b.Main, Sub: b.Sub}, b.SubBits, data})
	}
	if want, stored := sum.Sum32(), uint32(0); !read(&stored) || stored != want {
		return nil, 0, errDamaged
	}
	return t, size, nil
}
