package testfs

import (
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
)

const (
	chunkBytes  = 4096 // unit of allocation
	sectorBytes = 512  // a disk writes a sector completely or not at all
)

type chunk [chunkBytes]byte

// sparse is the content of a file. A missing chunk reads as zeros, so a preallocated log segment takes no memory.
//
// Invariant: bytes after the end of the file are zero in every chunk.
type sparse struct {
	size   int64
	chunks map[int64]*chunk
	// own contains the chunks that may be changed in place. The others may be shared with clones.
	own map[int64]bool
}

// clone returns a copy that shares all chunks with s, until either of them changes a chunk. Tests of power failures clone a disk for each cut.
func (s *sparse) clone() sparse {
	s.own = nil
	return sparse{size: s.size, chunks: maps.Clone(s.chunks)}
}

// writable returns chunk i for a change. It creates the chunk if it is missing, and copies it if it may be shared.
func (s *sparse) writable(i int64) *chunk {
	if !s.own[i] {
		c := new(chunk)
		if shared := s.chunks[i]; shared != nil {
			*c = *shared
		}
		if s.own == nil {
			s.own = map[int64]bool{}
		}
		s.chunks[i], s.own[i] = c, true
	}
	return s.chunks[i]
}

// fileOp is a change of a file. It writes data at off. If there is no data, it sets the size of the file to off.
type fileOp struct {
	off  int64
	data []byte // never modified
}

func (s *sparse) apply(ops ...fileOp) {
	for _, op := range ops {
		if len(op.data) == 0 {
			s.resize(op.off)
		} else {
			s.write(op.data, op.off)
		}
	}
}

func (s *sparse) write(p []byte, off int64) {
	for done := 0; done < len(p); {
		at := off + int64(done)
		done += copy(s.writable(at / chunkBytes)[at%chunkBytes:], p[done:])
	}
	s.size = max(s.size, off+int64(len(p)))
}

func (s *sparse) resize(size int64) {
	for i := range s.chunks {
		switch start := i * chunkBytes; {
		case start >= size:
			delete(s.chunks, i)
			delete(s.own, i)
		case start+chunkBytes > size:
			clear(s.writable(i)[size-start:])
		}
	}
	s.size = size
}

// tear applies only some sectors of a write. keep is the probability, in percent, that a sector or a new size survives.
func (s *sparse) tear(op fileOp, keep int, rng *rand.Rand) {
	if len(op.data) == 0 && rng.IntN(100) < keep {
		s.resize(op.off)
	}
	for off, rest := op.off, op.data; len(rest) > 0; {
		n := min(sectorBytes-off%sectorBytes, int64(len(rest)))
		if rng.IntN(100) < keep {
			s.write(rest[:n], off)
		}
		off, rest = off+n, rest[n:]
	}
}

// inode is a file of a Mem disk.
//
// Invariant: applying pending to durable produces current.
type inode struct {
	mu               sync.Mutex
	perm             fs.FileMode
	current, durable sparse
	pending          []fileOp // the changes since the last sync, in order
}

// newInode returns a file whose content is durable. It takes ownership of the content.
func newInode(perm fs.FileMode, content sparse) *inode {
	durable := content.clone() // changes content, so it comes first
	return &inode{perm: perm, current: content, durable: durable}
}

func (n *inode) clone() *inode {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &inode{perm: n.perm, current: n.current.clone(), durable: n.durable.clone(), pending: slices.Clone(n.pending)}
}

func (n *inode) info(path string) memInfo {
	n.mu.Lock()
	defer n.mu.Unlock()
	return memInfo{name: filepath.Base(path), size: n.current.size, mode: n.perm}
}

func (n *inode) readAt(p []byte, off int64) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if off >= n.current.size {
		return 0, io.EOF
	}
	want := len(p)
	p = p[:min(int64(want), n.current.size-off)]
	for done := 0; done < len(p); {
		at := off + int64(done)
		rest := p[done:min(len(p), done+int(chunkBytes-at%chunkBytes))]
		if c := n.current.chunks[at/chunkBytes]; c != nil {
			copy(rest, c[at%chunkBytes:])
		} else {
			clear(rest)
		}
		done += len(rest)
	}
	if len(p) < want {
		return len(p), io.EOF
	}
	return len(p), nil
}

// writeAt writes at off, or at the end of the file if off is negative. It returns the offset at which it wrote.
func (n *inode) writeAt(p []byte, off int64) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if off < 0 {
		off = n.current.size
	}
	if len(p) > 0 {
		n.current.write(p, off)
		n.pending = append(n.pending, fileOp{off, slices.Clone(p)})
	}
	return off
}

func (n *inode) truncate(size int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.current.resize(size)
	n.pending = append(n.pending, fileOp{off: size})
}

func (n *inode) sync() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.durable.apply(n.pending...)
	n.pending = nil
}

// afterCrash returns the file as a power failure may leave it; see Mem.CrashClone.
func (n *inode) afterCrash(seed int64, rng *rand.Rand) *inode {
	n.mu.Lock()
	defer n.mu.Unlock()
	left := n.durable.clone()
	switch {
	case seed == loseAll || len(n.pending) == 0:
	case seed == loseNothing:
		left.apply(n.pending...)
	case rng.IntN(3) == 0: // the first changes survive, and some sectors of the next one
		whole := rng.IntN(len(n.pending) + 1)
		left.apply(n.pending[:whole]...)
		if whole < len(n.pending) {
			left.tear(n.pending[whole], 50, rng)
		}
	default: // each sector survives independently: half of them, almost none, or almost all
		keep := []int{50, 50, 5, 95}[rng.IntN(4)]
		for _, op := range n.pending {
			left.tear(op, keep, rng)
		}
		// The old or the new size of the file may survive independently of its content.
		switch rng.IntN(4) {
		case 0:
			left.resize(n.durable.size)
		case 1:
			left.resize(n.current.size)
		}
	}
	return newInode(n.perm, left)
}
