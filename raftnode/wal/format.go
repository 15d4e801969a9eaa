package wal

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// A segment is a sequence of frames:
//
//	0        8                8+n      8+n+p
//	| length |     record     |  zeroes  |
//
//	length  8 bytes, little endian. The low 56 bits are n, the size of the record. If the record is padded, the top byte
//	        is 0x80 | p. A length of zero marks the end of the log.
//	record  protobuf: type (1) varint, crc (2) varint, data (3) bytes. At the start of a segment, a crc record has no
//	        data. Before the first record after a sync, it has 16 bytes, which etcd ignores: a nonce that the log keeps
//	        for life, and the offset of the frame, both little endian. They distinguish the log itself from a client's
//	        value that contains a piece of a log. The checksum does not include them.
//	p       0 to 7, so that frames start at multiples of 8 and no length crosses the boundary of a disk sector.

// RecordType identifies the data of a record.
type RecordType int64

// The record types of etcd's log, with the message that each contains.
const (
	TypeMetadata RecordType = 1 // walpb.Metadata
	TypeEntry    RecordType = 2 // raftpb.Entry
	TypeState    RecordType = 3 // raftpb.HardState
	TypeCRC      RecordType = 4 // no message
	TypeSnapshot RecordType = 5 // walpb.Snapshot
)

const (
	lengthBytes = 8
	sectorBytes = 512
	pageBytes   = 4096
	sizeMask    = 1<<56 - 1
	markBytes   = 16
)

// castagnoli must not be modified.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encoder appends frames to a buffer and updates the running checksum.
type encoder struct {
	crc uint32
	buf []byte
	// scratch is the buffer for the fields of an entry that precede its data.
	scratch [48]byte
}

// crcRecord appends a record that restates the running checksum.
func (e *encoder) crcRecord() {
	e.begin(TypeCRC, -1)
}

// mark appends a mark, which precedes the first record after a sync. offset is its position in the segment.
func (e *encoder) mark(nonce uint64, offset int64) {
	pad := e.begin(TypeCRC, markBytes)
	e.buf = binary.LittleEndian.AppendUint64(e.buf, nonce)
	e.buf = binary.LittleEndian.AppendUint64(e.buf, uint64(offset))
	e.buf = append(e.buf, zeroes[:pad]...)
}

// record appends a record. Its data is head followed by tail, so that the caller need not join them.
func (e *encoder) record(typ RecordType, head, tail []byte) {
	e.crc = crc32.Update(e.crc, castagnoli, head)
	e.crc = crc32.Update(e.crc, castagnoli, tail)
	pad := e.begin(typ, len(head)+len(tail))
	e.buf = append(e.buf, head...)
	e.buf = append(e.buf, tail...)
	e.buf = append(e.buf, zeroes[:pad]...)
}

var zeroes [lengthBytes]byte

// begin appends the part of a record that precedes its data. The caller must then append the data and the padding, whose length begin
// returns. A negative dataSize means that the record has no data. In this case begin appends the padding itself.
func (e *encoder) begin(typ RecordType, dataSize int) int {
	n := 1 + 1 + 1 + protowire.SizeVarint(uint64(e.crc))
	if dataSize >= 0 {
		n += 1 + protowire.SizeVarint(uint64(dataSize)) + dataSize
	}
	pad := -n & 7
	length := uint64(n)
	if pad != 0 {
		length |= uint64(0x80|pad) << 56
	}
	e.buf = binary.LittleEndian.AppendUint64(e.buf, length)
	e.buf = append(e.buf, 0x08, byte(typ), 0x10)
	e.buf = binary.AppendUvarint(e.buf, uint64(e.crc))
	if dataSize < 0 {
		e.buf = append(e.buf, zeroes[:pad]...)
		return 0
	}
	e.buf = append(e.buf, 0x1a)
	e.buf = binary.AppendUvarint(e.buf, uint64(dataSize))
	return pad
}

// entry appends an entry. Like protobuf, it omits optional fields that are nil.
func (e *encoder) entry(ent *raftpb.Entry) {
	head := e.scratch[:0]
	if ent.Type != nil {
		head = append(head, 0x08)
		head = binary.AppendUvarint(head, uint64(*ent.Type))
	}
	if ent.Term != nil {
		head = append(head, 0x10)
		head = binary.AppendUvarint(head, *ent.Term)
	}
	if ent.Index != nil {
		head = append(head, 0x18)
		head = binary.AppendUvarint(head, *ent.Index)
	}
	if ent.Data != nil {
		head = append(head, 0x22)
		head = binary.AppendUvarint(head, uint64(len(ent.Data)))
	}
	e.record(TypeEntry, head, ent.Data)
}

// state appends a hard state. It always writes all three fields.
func (e *encoder) state(hs *raftpb.HardState) {
	b := append(e.scratch[:0], 0x08)
	b = binary.AppendUvarint(b, hs.GetTerm())
	b = append(b, 0x10)
	b = binary.AppendUvarint(b, hs.GetVote())
	b = append(b, 0x18)
	b = binary.AppendUvarint(b, hs.GetCommit())
	e.record(TypeState, b, nil)
}

var (
	errEnd       = errors.New("end of log")
	errBeyond    = errors.New("the record extends beyond the end of the file")
	errMalformed = errors.New("the record is malformed")
	errChecksum  = errors.New("the checksum does not match")
)

// frame is a decoded frame. Its data shares memory with the segment.
type frame struct {
	typ    RecordType
	crc    uint32
	data   []byte
	record int64 // offset at which the record ends
	end    int64 // offset at which the padding after the record ends
}

// decoder reads the frames of a segment in memory.
type decoder struct {
	seg []byte
	// zeroes is the number of zeroes that follow seg in the file.
	zeroes int64
	off    int64
	crc    uint32
	// nonce is the nonce of the first mark that was read, or 0 before that.
	nonce uint64
	// lastMark is the offset of the last mark that was read in this segment, or 0 if there is none.
	lastMark int64
	// chained means that the first crc record has been read. Its checksum is accepted without a check.
	chained bool
}

// peek decodes the frame at off. It neither verifies nor updates the running checksum.
func (d *decoder) peek(off int64) (frame, error) {
	var f frame
	rest := int64(len(d.seg)) - off
	if rest == 0 {
		return f, errEnd
	}
	if rest < lengthBytes {
		f.record, f.end = int64(len(d.seg)), int64(len(d.seg))
		if allZero(d.seg[off:]) {
			return f, errEnd
		}
		return f, errBeyond
	}
	length := binary.LittleEndian.Uint64(d.seg[off:])
	if length == 0 {
		return f, errEnd
	}
	n := int64(length & sizeMask)
	pad := int64(0)
	if length>>63 != 0 {
		pad = int64(length >> 56 & 7)
	}
	f.record, f.end = off+lengthBytes+n, off+lengthBytes+n+pad
	if n > rest-lengthBytes {
		f.record, f.end = int64(len(d.seg)), int64(len(d.seg))
		return f, errBeyond
	}
	if pad != -n&7 {
		return f, errMalformed
	}
	// The padding of the last record may be missing.
	f.end = min(f.end, int64(len(d.seg)))
	err := f.parse(d.seg[off+lengthBytes : f.record])
	return f, err
}

// parse decodes a record, whose fields may be in any order. Unknown fields are an error, because no known program writes any.
func (f *frame) parse(b []byte) error {
	for len(b) > 0 {
		tag := b[0]
		v, n := binary.Uvarint(b[1:])
		if n <= 0 {
			return errMalformed
		}
		b = b[1+n:]
		switch tag {
		case 0x08:
			f.typ = RecordType(v)
		case 0x10:
			f.crc = uint32(v)
		case 0x1a:
			if v > uint64(len(b)) {
				return errMalformed
			}
			f.data, b = b[:v:v], b[v:]
		default:
			return errMalformed
		}
	}
	if f.typ < TypeMetadata || f.typ > TypeSnapshot {
		return errMalformed
	}
	return nil
}

// mark returns the nonce if the frame is a mark that was written for this offset.
func (f *frame) mark(offset int64) (nonce uint64, ok bool) {
	if f.typ != TypeCRC || len(f.data) != markBytes {
		return 0, false
	}
	return binary.LittleEndian.Uint64(f.data), binary.LittleEndian.Uint64(f.data[8:]) == uint64(offset)
}

// next returns the frame at the current position and advances past it. At the end of the log it returns errEnd. After any other error, the
// position does not change, and the returned frame contains only the offsets that could be determined.
func (d *decoder) next() (frame, error) {
	f, err := d.peek(d.off)
	if err != nil {
		return f, err
	}
	if f.typ == TypeCRC {
		if d.chained && f.crc != d.crc {
			return f, errChecksum
		}
		d.crc, d.chained = f.crc, true
		if nonce, ok := f.mark(d.off); ok {
			d.nonce, d.lastMark = cmp.Or(d.nonce, nonce), d.off
		}
	} else {
		crc := crc32.Update(d.crc, castagnoli, f.data)
		if crc != f.crc {
			return f, errChecksum
		}
		if !f.typeFits(d.off) {
			return f, errType
		}
		d.crc = crc
	}
	d.off = f.end
	return f, nil
}

// extend adds the zeroes at the end of the file to d.seg, and reports whether there were any. They are left out when the file is read, but
// the last record may end in zeroes.
func (d *decoder) extend() bool {
	known := len(d.seg)
	d.seg = slices.Grow(d.seg, int(d.zeroes))[:int64(known)+d.zeroes]
	clear(d.seg[known:])
	d.zeroes = 0
	return len(d.seg) > known
}

// allZero reports whether b has only zeroes. It compares b with itself, shifted by one byte, because the runtime compares slices with the
// widest instructions of the processor. Speed matters here: each start reads the unused part of a segment, which can be 64 MB.
func allZero(b []byte) bool {
	return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1])
}
