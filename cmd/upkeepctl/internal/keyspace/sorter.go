package keyspace

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

const (
	// runBytes is the memory for changes that have not been sorted yet.
	runBytes = 8 << 20
	// changeBytes is the approximate memory of a change in a map, without the bytes of its key.
	changeBytes = 100
)

// change locates a change of a key in a database file.
type change struct {
	key      string
	revision revision.Revision
	deletion bool
}

// sorter takes changes in the order of their revisions, and returns the newest one of each key, in the order of the
// keys. It is an external merge sort. Whenever its memory is full, it appends a sorted run to a temporary file. In
// the end, it merges the runs. A change in a run is:
//
//	length of the key (4 bytes) | main revision (8) | sub revision (8) | deletion (1) | key
type sorter struct {
	runBytes int

	unsorted map[string]change
	held     int // the memory of unsorted, in bytes

	spill   *os.File // nil until the first run is written
	written int64
	remove  bool // whether spill still has its name

	runs runHeap
}

const headerBytes = 4 + 8 + 8 + 1

func (s *sorter) add(c change) error {
	if s.unsorted == nil {
		s.unsorted = map[string]change{}
	}
	if _, known := s.unsorted[c.key]; !known {
		s.held += len(c.key) + changeBytes
	}
	s.unsorted[c.key] = c
	if s.held < s.runBytes {
		return nil
	}
	if err := s.writeRun(); err != nil {
		return fmt.Errorf("sort the keys: %w; set TMPDIR to use another directory", err)
	}
	return nil
}

// takeRun returns the changes in memory as an encoded run, and forgets them.
func (s *sorter) takeRun() (encoded []byte) {
	for _, key := range slices.Sorted(maps.Keys(s.unsorted)) {
		c := s.unsorted[key]
		encoded = binary.BigEndian.AppendUint32(encoded, uint32(len(key)))
		encoded = binary.BigEndian.AppendUint64(encoded, uint64(c.revision.Main))
		encoded = binary.BigEndian.AppendUint64(encoded, uint64(c.revision.Sub))
		deletion := byte(0)
		if c.deletion {
			deletion = 1
		}
		encoded = append(append(encoded, deletion), key...)
	}
	s.unsorted, s.held = nil, 0
	return encoded
}

func (s *sorter) writeRun() (err error) {
	if s.spill == nil {
		if s.spill, err = os.CreateTemp("", "upkeep-keys-*"); err != nil {
			return err
		}
		// Without a name, the file disappears even if a signal ends the process. Windows refuses this.
		s.remove = os.Remove(s.spill.Name()) != nil
	}
	n, err := s.spill.Write(s.takeRun())
	if err != nil {
		return err
	}
	start := s.written
	s.written += int64(n)
	return s.addRun(io.NewSectionReader(s.spill, start, int64(n)))
}

// finish must be called between the last add and the first next. The last run stays in memory.
func (s *sorter) finish() error { return s.addRun(bytes.NewReader(s.takeRun())) }

func (s *sorter) addRun(encoded io.Reader) error {
	r := &run{rest: bufio.NewReader(encoded)}
	more, err := r.advance()
	if more {
		heap.Push(&s.runs, r)
	}
	return err
}

// next returns the newest change of the next key.
func (s *sorter) next() (newest change, found bool, err error) {
	if len(s.runs) == 0 {
		return change{}, false, nil
	}
	newest = s.runs[0].head
	for len(s.runs) > 0 && s.runs[0].head.key == newest.key {
		switch more, err := s.runs[0].advance(); {
		case err != nil:
			return change{}, false, err
		case more:
			heap.Fix(&s.runs, 0)
		default:
			heap.Pop(&s.runs)
		}
	}
	return newest, true, nil
}

func (s *sorter) close() error {
	if s.spill == nil {
		return nil
	}
	err := s.spill.Close()
	if s.remove {
		err = errors.Join(err, os.Remove(s.spill.Name()))
	}
	return err
}

// run reads a sorted run, which has each key at most once.
type run struct {
	head change
	rest *bufio.Reader
}

func (r *run) advance() (more bool, err error) {
	var header [headerBytes]byte
	if _, err := io.ReadFull(r.rest, header[:]); errors.Is(err, io.EOF) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	key := make([]byte, binary.BigEndian.Uint32(header[:]))
	if _, err := io.ReadFull(r.rest, key); err != nil {
		return false, err
	}
	r.head = change{key: string(key), deletion: header[20] == 1, revision: revision.Revision{
		Main: int64(binary.BigEndian.Uint64(header[4:])), Sub: int64(binary.BigEndian.Uint64(header[12:])),
	}}
	return true, nil
}

// runHeap has the run with the lowest key at the top and, among those, the one with the newest change.
type runHeap []*run

func (h runHeap) Len() int      { return len(h) }
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(r any)   { *h = append(*h, r.(*run)) }

func (h runHeap) Less(i, j int) bool {
	a, b := h[i].head, h[j].head
	return cmp.Or(strings.Compare(a.key, b.key),
		cmp.Compare(b.revision.Main, a.revision.Main), cmp.Compare(b.revision.Sub, a.revision.Sub)) < 0
}

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
