package backup

import (
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"slices"
	"sync"
)

// checksumBytes is the amount of data that is hashed at a time.
const checksumBytes = 256 << 10

// checksum is a writer that counts the bytes that it passes on, and computes their SHA-256. After an error, its
// results are invalid.
//
// Without instructions for SHA-256, hashing takes a third of the CPU time of a backup. So on an idle member, a second
// goroutine hashes each piece, while the caller compresses it or prepares the next one. A busy member leaves the second
// processor to requests.
type checksum struct {
	to   io.Writer
	idle func() bool
	size int64

	hashing sync.WaitGroup // the second goroutine, which owns hash and piece while it runs
	hash    hash.Hash
	piece   []byte
}

func newChecksum(to io.Writer, idle func() bool) *checksum {
	return &checksum{to: to, idle: idle, hash: sha256.New()}
}

func (c *checksum) Write(p []byte) (written int, err error) {
	for piece := range slices.Chunk(p, checksumBytes) {
		c.add(piece)
		n, err := c.to.Write(piece)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

func (c *checksum) add(piece []byte) {
	c.size += int64(len(piece))
	c.hashing.Wait()
	if !c.idle() {
		c.hash.Write(piece)
		return
	}
	c.piece = append(c.piece[:0], piece...) // the caller may reuse its memory
	c.hashing.Go(func() { c.hash.Write(c.piece) })
}

// sum returns the hash of the bytes so far.
func (c *checksum) sum() []byte {
	c.hashing.Wait()
	return c.hash.Sum(nil)
}

// text returns the hash in the form of a manifest.
func (c *checksum) text() string { return hex.EncodeToString(c.sum()) }
