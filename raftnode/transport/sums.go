package transport

import (
	"crypto/sha256"
	"encoding"
	"errors"
	"fmt"
	"hash"

	"github.com/cespare/xxhash/v2"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
)

// newChecksum returns the hash that protects a transfer. It is XXH64, unless one of the members knows only SHA-256.
//
// On a processor without instructions for SHA-256, that hash takes more time than all other work of the sender. XXH64
// detects accidents, but not forgery. Neither does SHA-256 here, because the checksum travels with the data.
func newChecksum(header *peerpb.SnapshotHeader) hash.Hash {
	if header.UsesXxh64 {
		return xxhash.New()
	}
	return sha256.New()
}

// setChecksum makes chunk the last one of its transfer.
func setChecksum(chunk *peerpb.SnapshotChunk, h hash.Hash) {
	if h.Size() == sha256.Size {
		chunk.Sha256 = h.Sum(nil)
	} else {
		chunk.Xxh64 = h.Sum(nil)
	}
}

// checksumOf returns the checksum in the last chunk of a transfer. It is empty for all other chunks.
func checksumOf(chunk *peerpb.SnapshotChunk) []byte {
	if len(chunk.Xxh64) > 0 {
		return chunk.Xxh64
	}
	return chunk.Sha256
}

// keptSums is the number of hash states to keep. They cover 256 MiB, which is more than can be in flight between two members.
const keptSums = 1024

// sums contains the state of the hash after each of the last keptSums chunks that were sent. The key is the offset at which the chunk ends.
// A resumed transfer continues from one of these states. The hash cannot be computed again from the image, because the database may have
// written to free pages in the meantime.
type sums map[uint64][]byte

var errForgotten = errors.New("transport: the receiver is too far behind to resume the transfer")

func (s sums) note(offset uint64, h hash.Hash) error {
	state, err := h.(encoding.BinaryMarshaler).MarshalBinary()
	s[offset] = state
	delete(s, offset-keptSums*chunkBytes)
	return err
}

func (s sums) at(header *peerpb.SnapshotHeader, offset uint64) (hash.Hash, error) {
	h := newChecksum(header)
	if offset == 0 {
		return h, nil
	}
	state, ok := s[offset]
	if !ok {
		return nil, fmt.Errorf("%w: it has received %d bytes", errForgotten, offset)
	}
	return h, h.(encoding.BinaryUnmarshaler).UnmarshalBinary(state)
}
