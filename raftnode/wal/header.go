package wal

import (
	"encoding/binary"
	"errors"
)

// In etcd's format, the checksum of a record covers its data, but neither its type nor its length. This file checks
// those two by other means.

var (
	errType   = errors.New("the type of the record does not fit its data or its position")
	errLength = errors.New("the record is complete, but its length is wrong")
)

// metadataOffset is the position of the metadata in every segment. Only a crc record without data precedes it.
const metadataOffset = 16

// typeFits reports whether a record with a valid checksum, at the given offset, can have been written with its type.
// It must not be a crc record. One flipped bit can exchange these types:
//
//	metadata and hard state, metadata and snapshot   only metadata is at metadataOffset
//	entry and hard state                             their fields differ; see isEntry
//	crc and snapshot                                 the checksum fails, or the record is empty and has no effect
func (f *frame) typeFits(offset int64) bool {
	switch {
	case f.typ == TypeMetadata, offset == metadataOffset:
		return f.typ == TypeMetadata && offset == metadataOffset
	case f.typ == TypeSnapshot:
		return true
	}
	return isEntry(f.data) == (f.typ == TypeEntry)
}

// isEntry tells an encoded entry from an encoded hard state. Protobuf would decode either of them as the other:
//
//	field        1      2      3        4
//	entry        type   term   index    data
//	hard state   term   vote   commit
//
// An entry without data has type 0 and a term. As a hard state, that would be a vote in term 0, which raft never casts.
// Raft also writes an empty entry of type 2 to leave a joint configuration, but neither etcd nor Upkeep enters one.
func isEntry(data []byte) bool {
	var first, second uint64
	for len(data) > 0 {
		value, n := binary.Uvarint(data[1:])
		if n <= 0 {
			break
		}
		switch data[0] {
		case 0x08:
			first = value
		case 0x10:
			second = value
		case 0x22:
			return true
		}
		data = data[1+n:]
	}
	return first == 0 && second != 0
}

// hasFlippedLength reports whether the invalid record at the current position is valid with one other bit in its
// length. Such a record seems to be missing, or to extend into the zeroes after the log, as if its write were torn.
func (d *decoder) hasFlippedLength() bool {
	sectorEnd := min(d.off-d.off%sectorBytes+sectorBytes, int64(len(d.seg)))
	rest := d.seg[d.off:sectorEnd]
	if len(rest) < lengthBytes || allZero(rest) {
		return false // the sector with the length may never have been written
	}
	for bit := range lengthBytes * 8 {
		trial := *d
		rest[bit/8] ^= 1 << (bit % 8)
		f, err := trial.next()
		rest[bit/8] ^= 1 << (bit % 8)
		// The beginning of a torn mark is a valid crc record without data, but only a segment starts with one.
		if err == nil && (len(f.data) > 0 || d.off == 0) {
			return true
		}
	}
	return false
}
