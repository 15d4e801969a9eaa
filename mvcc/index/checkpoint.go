package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
)

// A checkpoint is a file that contains the whole index, so that a start need not rebuild the index from the whole
// history. Numbers are little endian, except in a packedLeaf, which has varints:
//
//	chunk...
//	directory  for each chunk: bytes u32 | crc u32 of the chunk
//	trailer    "upkeepix" | format u32 | chunks u32 | keys u64 | revision u64 | compacted u64
//	           | ID 16 bytes | crc u32 of the directory | crc u32 of the trailer up to here
//	chunk      for each leaf: bytes u32 | packedLeaf
//
// Every crc is a CRC-32C.
const (
	checkpointMagic  = "upkeepix"
	checkpointFormat = 2
	trailerBytes     = 8 + 4 + 4 + 8 + 8 + 8 + 16 + 4 + 4
	entryBytes       = 8 // size of a chunk's entry in the directory
	// packedLengthBytes is the size of the length field before each leaf.
	packedLengthBytes = 4
	// chunkBytes is the approximate size of a chunk: large enough for a fast checksum, small enough for a single write.
	chunkBytes = 256 << 10
	// packedPerHold is the approximate number of keys that are packed before the lock is released.
	packedPerHold = 300
)

// ErrCheckpoint matches all errors about a damaged checkpoint, or a file that is not a checkpoint.
var ErrCheckpoint = errors.New("invalid checkpoint of the index")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checkpoint identifies the state of the store that a checkpoint contains.
type Checkpoint struct {
	ID [16]byte
	// The checkpoint has every change up to Revision, and may have some later ones.
	Revision int64
	// Compacted is the revision of the newest compaction that the index had completed, or -1 for none.
	Compacted int64
}

// WriteCheckpoint writes the index to w in chunks. Requests may read and change the index meanwhile. Before each chunk,
// WriteCheckpoint calls pause with the number of keys in the chunk. If pause returns an error, WriteCheckpoint stops
// and returns it.
//
// The checkpoint must not be used until all changes up to the returned revision are durable in the database. Changes
// from an earlier checkpoint do not raise this revision, because they are durable already.
func (x *Index) WriteCheckpoint(w io.Writer, c Checkpoint, pause func(keys int) error) (newest int64, err error) {
	var directory, chunk []byte
	keys, chunks := 0, 0
	for span := (Span{unbounded: true}); !span.Done(); {
		visited := 0
		for chunk = chunk[:0]; !span.Done() && len(chunk) < chunkBytes; {
			var n int
			chunk, n = x.packSome(chunk, &span, &newest)
			visited += n
		}
		if err := pause(visited); err != nil {
			return 0, err
		}
		if len(chunk) == 0 {
			break
		}
		directory = binary.LittleEndian.AppendUint32(directory, uint32(len(chunk)))
		directory = binary.LittleEndian.AppendUint32(directory, crc32.Checksum(chunk, castagnoli))
		keys += visited
		chunks++
		if _, err := w.Write(chunk); err != nil {
			return 0, err
		}
	}
	_, err = w.Write(appendTrailer(directory, c, chunks, keys))
	return newest, err
}

// packSome appends the next leaves of the span in packed form. It stops after about packedPerHold keys, because it
// holds the lock until it returns. newest has the same meaning as in leaf.appendPacked.
func (x *Index) packSome(dst []byte, span *Span, newest *int64) (_ []byte, visited int) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for !span.done && visited < packedPerHold {
		s := x.tree.slotOf(span.next)
		next, more := x.tree.after(s)
		var n int
		dst, n = s.leaf.appendPacked(dst, span.next, newest)
		visited += n
		span.next, span.done = next.from, !more
	}
	return dst, visited
}

func appendTrailer(directory []byte, c Checkpoint, chunks, keys int) []byte {
	le := binary.LittleEndian
	from := len(directory)
	b := append(directory, checkpointMagic...)
	b = le.AppendUint32(b, checkpointFormat)
	b = le.AppendUint32(b, uint32(chunks))
	b = le.AppendUint64(b, uint64(keys))
	b = le.AppendUint64(b, uint64(c.Revision))
	b = le.AppendUint64(b, uint64(c.Compacted))
	b = append(b, c.ID[:]...)
	b = le.AppendUint32(b, crc32.Checksum(directory, castagnoli))
	return le.AppendUint32(b, crc32.Checksum(b[from:], castagnoli))
}

// CheckpointFile is an open checkpoint whose chunks have not been read yet.
type CheckpointFile struct {
	Checkpoint
	file   io.ReaderAt
	keys   int
	chunks []chunkPlace
}

type chunkPlace struct {
	offset int64
	bytes  int
	crc    uint32
}

// OpenCheckpoint reads the trailer and the directory of a checkpoint file with the given size. If the file is damaged,
// the error is an ErrCheckpoint.
func OpenCheckpoint(file io.ReaderAt, size int64) (*CheckpointFile, error) {
	var trailer [trailerBytes]byte
	if size < trailerBytes {
		return nil, fmt.Errorf("%w: the file has only %d bytes", ErrCheckpoint, size)
	}
	if err := readFull(file, trailer[:], size-trailerBytes); err != nil {
		return nil, err
	}
	le := binary.LittleEndian
	b := trailer[len(checkpointMagic):]
	switch {
	case string(trailer[:len(checkpointMagic)]) != checkpointMagic, le.Uint32(trailer[trailerBytes-4:]) != crc32.Checksum(trailer[:trailerBytes-4], castagnoli):
		return nil, fmt.Errorf("%w: the trailer is damaged or missing", ErrCheckpoint)
	case le.Uint32(b) != checkpointFormat:
		return nil, fmt.Errorf("%w: the file has format %d instead of %d", ErrCheckpoint, le.Uint32(b), checkpointFormat)
	}
	f := &CheckpointFile{file: file, keys: int(le.Uint64(b[8:]))}
	f.Revision, f.Compacted = int64(le.Uint64(b[16:])), int64(le.Uint64(b[24:]))
	copy(f.ID[:], b[32:])
	return f, f.readDirectory(size-trailerBytes, int64(le.Uint32(b[4:])), le.Uint32(b[48:]))
}

// readDirectory reads a directory with the given number of chunks. end is the offset of the first byte after the
// directory.
func (f *CheckpointFile) readDirectory(end, chunks int64, crc uint32) error {
	damaged := fmt.Errorf("%w: the directory is damaged", ErrCheckpoint)
	if chunks*entryBytes > end {
		return damaged
	}
	directory := make([]byte, chunks*entryBytes)
	if err := readFull(f.file, directory, end-int64(len(directory))); err != nil {
		return err
	}
	if crc32.Checksum(directory, castagnoli) != crc {
		return damaged
	}
	at := int64(0)
	for d := directory; len(d) > 0; d = d[entryBytes:] {
		c := chunkPlace{offset: at, bytes: int(binary.LittleEndian.Uint32(d)), crc: binary.LittleEndian.Uint32(d[4:])}
		f.chunks = append(f.chunks, c)
		at += int64(c.bytes)
	}
	if at != end-int64(len(directory)) {
		return damaged
	}
	return nil
}

// Load returns the index. Its leaves stay packed until a request needs them. If the file is damaged, the error is an
// ErrCheckpoint.
func (f *CheckpointFile) Load() (*Index, error) {
	leaves := make([][]slot, len(f.chunks))
	errs := make([]error, runtime.GOMAXPROCS(0))
	var next atomic.Int64
	var loading sync.WaitGroup
	for worker := range errs {
		loading.Go(func() {
			var buf []byte
			for errs[worker] == nil {
				i := int(next.Add(1)) - 1
				if i >= len(f.chunks) {
					return
				}
				leaves[i], buf, errs[worker] = f.loadChunk(f.chunks[i], buf)
			}
		})
	}
	loading.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	b := newBuilder()
	last := ""
	for _, some := range leaves {
		for _, s := range some {
			if s.from <= last && b.tree.count > 0 {
				return nil, fmt.Errorf("%w: key %q follows %q", ErrCheckpoint, s.from, last)
			}
			last = s.from
			b.addLeaf(s.from, s.leaf, s.leaf.packed.Load().keys)
		}
	}
	if b.tree.count != f.keys {
		return nil, fmt.Errorf("%w: the file has %d keys instead of %d", ErrCheckpoint, b.tree.count, f.keys)
	}
	return indexOf(b.build()), nil
}

// loadChunk reads a chunk into buf, or into a larger buffer if buf is too small. It returns the buffer for the next call.
func (f *CheckpointFile) loadChunk(c chunkPlace, buf []byte) (leaves []slot, _ []byte, err error) {
	if cap(buf) < c.bytes {
		buf = make([]byte, c.bytes)
	}
	chunk := buf[:c.bytes]
	if err := readFull(f.file, chunk, c.offset); err != nil {
		return nil, buf, err
	}
	if crc32.Checksum(chunk, castagnoli) != c.crc {
		return nil, buf, fmt.Errorf("%w: the chunk at offset %d is damaged", ErrCheckpoint, c.offset)
	}
	for len(chunk) > 0 {
		size := uint32(0)
		if len(chunk) >= packedLengthBytes {
			size = binary.LittleEndian.Uint32(chunk)
			chunk = chunk[packedLengthBytes:]
		}
		if size == 0 || int64(size) > int64(len(chunk)) {
			return nil, buf, fmt.Errorf("%w: %w", ErrCheckpoint, errPacked)
		}
		p, err := parsePacked(append([]byte(nil), chunk[:size]...))
		if err != nil {
			return nil, buf, fmt.Errorf("%w: %w", ErrCheckpoint, err)
		}
		chunk = chunk[size:]
		l := &leaf{}
		l.packed.Store(p)
		leaves = append(leaves, slot{p.first, l})
	}
	return leaves, buf, nil
}

// readFull fills b with data from the file, starting at the given offset.
func readFull(file io.ReaderAt, b []byte, at int64) error {
	n, err := file.ReadAt(b, at)
	switch {
	case n == len(b):
		return nil
	case err == nil || err == io.EOF:
		return fmt.Errorf("%w: the file ends at offset %d", ErrCheckpoint, at+int64(n))
	}
	return err
}

// Follow adds a change from the database to a loaded index, unless the checkpoint already contains it. Changes must
// come in the order of their revisions, before any other use of the index. Follow does not retain the key.
func (x *Index) Follow(r *Record) {
	e := x.tree.getOrAdd(r.Key, r.Rev.Main)
	switch {
	case !r.Rev.GreaterThan(e.newest.revision()):
		return
	case r.Deletion:
		e.delete(r.Rev)
		x.tree.slotOf(alias(r.Key)).leaf.note(e) // getOrAdd assumes that the first change of a key is a put
	default:
		e.push(r.Rev)
		e.created, e.version, e.lease = r.Created, r.Version, r.Lease
	}
	e.newest.bytes = uint32(r.Bytes)
}
