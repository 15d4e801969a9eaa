package transport

import (
	"encoding"
	"errors"
	"fmt"
	"hash"

	"github.com/cespare/xxhash/v2"
)

// newChecksum returns the hash that protects a transfer. XXH64 detects accidents, but not forgery. Neither would
// SHA-256, because the checksum travels with the data, and it can take more time than all other work of the sender.
func newChecksum() hash.Hash { return xxhash.New() }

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

func (s sums) at(offset uint64) (hash.Hash, error) {
	h := newChecksum()
	if offset == 0 {
		return h, nil
	}
	state, ok := s[offset]
	if !ok {
		return nil, fmt.Errorf("%w: it has received %d bytes", errForgotten, offset)
	}
	return h, h.(encoding.BinaryUnmarshaler).UnmarshalBinary(state)
}
