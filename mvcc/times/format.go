package times

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// The times are in the bucket upkeep. Each value is a list of signed varints, followed by its CRC-32, big endian:
//
//	times/ + uint64   level, span, span, ...                a chunk; the number is its first revision
//	times/head        index, term, second, foreign, span    the head
//
// A span is four numbers: First - the Last of the span before it, Last - First, From - the To of the span before it,
// and To - From. A chunk that cannot be decoded costs only its times.

var headKey = []byte(schema.UpkeepTimesHead)

func (h head) encode() []byte {
	b := appendNumbers(make([]byte, 0, 48), int64(h.index), int64(h.term), h.second, h.foreign)
	return appendSum(appendSpan(b, h.newest, Span{}))
}

func (c chunk) key() []byte { return schema.Numbered(schema.UpkeepTimes, uint64(c.spans[0].First)) }

func (c chunk) put() backend.Op {
	return backend.Op{Bucket: schema.Upkeep, Key: c.key(), Value: c.encode()}
}

func (c chunk) encode() []byte {
	b := appendNumbers(make([]byte, 0, 32+5*len(c.spans)), int64(c.level))
	var previous Span
	for _, s := range c.spans {
		b = appendSpan(b, s, previous)
		previous = s
	}
	return appendSum(b)
}

// Encode returns the spans up to a revision for [Continued], in the format of a chunk, or nil if there are none.
func (t Table) Encode(last int64) []byte {
	spans := spansUpTo(t.Spans, last)
	if len(spans) == 0 {
		return nil
	}
	return chunk{spans: spans}.encode()
}

func deletion(key []byte) backend.Op {
	return backend.Op{Bucket: schema.Upkeep, Key: key, Delete: true}
}

func appendSpan(b []byte, s, previous Span) []byte {
	return appendNumbers(b, s.First-previous.Last, s.Last-s.First, s.From-previous.To, s.To-s.From)
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

func appendSum(b []byte) []byte { return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)) }

// decode returns the first n numbers of a value, and the spans after them. There are no spans if it is corrupt.
func decode(value []byte, n int) (numbers []int64, spans []Span) {
	end := len(value) - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(value[:end]) != binary.BigEndian.Uint32(value[end:]) {
		return nil, nil
	}
	for rest := value[:end]; len(rest) > 0; {
		number, size := binary.Varint(rest)
		if size <= 0 {
			return nil, nil
		}
		numbers, rest = append(numbers, number), rest[size:]
	}
	if len(numbers) < n || (len(numbers)-n)%4 != 0 {
		return nil, nil
	}
	var s Span
	for d := range slices.Chunk(numbers[n:], 4) {
		first, from := s.Last+d[0], s.To+d[2]
		s = Span{First: first, Last: first + d[1], From: from, To: from + d[3]}
		spans = append(spans, s)
	}
	return numbers[:n], spans
}

// load reads the times of the revisions up to current.
func load(scan revision.Scan, current int64) (state, error) {
	s := state{current: current}
	start, end := schema.NumberedRange(schema.UpkeepTimes)
	err := scan(schema.Upkeep, start, end, func(k, v []byte) error {
		if bytes.Equal(k, headKey) {
			if numbers, spans := decode(v, 4); len(spans) == 1 {
				s.head = head{uint64(numbers[0]), uint64(numbers[1]), numbers[2], numbers[3], spans[0]}
			}
			return nil
		}
		if numbers, spans := decode(v, 1); len(spans) > 0 {
			s.chunks = append(s.chunks, chunk{int(numbers[0]), spans})
		} else {
			s.repairs = append(s.repairs, deletion(bytes.Clone(k)))
		}
		return nil
	})
	if err != nil {
		return state{}, err
	}
	index, term, err := appliedEntry(scan)
	if err != nil {
		return state{}, err
	}
	if s.head.index != index || s.head.term != term {
		// Another program has changed this database. It may have restored it, and used revisions again.
		current, s.head.second = 0, 0
	}
	s.truncate(current)
	return s, nil
}

// appliedEntry returns the last log entry that a database includes.
func appliedEntry(scan revision.Scan) (index, term uint64, err error) {
	err = scan(schema.Meta, nil, nil, func(k, v []byte) error {
		switch string(k) {
		case schema.MetaConsistentIndex:
			index, _ = schema.ParseUint64(v)
		case schema.MetaTerm:
			term, _ = schema.ParseUint64(v)
		}
		return nil
	})
	return index, term, err
}

// truncate discards the times of the revisions above last.
func (s *state) truncate(last int64) {
	if s.head.newest.Last > last {
		kept := spansUpTo([]Span{s.head.newest}, last)
		s.head.newest = Span{}
		if len(kept) > 0 {
			s.head.newest = kept[0]
		}
	}
	for n := len(s.chunks); n > 0; n-- {
		c := &s.chunks[n-1]
		if c.spans[len(c.spans)-1].Last <= last {
			return
		}
		s.repairs = append(s.repairs, deletion(c.key()))
		if c.spans = spansUpTo(c.spans, last); len(c.spans) > 0 {
			s.repairs = append(s.repairs, c.put())
			return
		}
		s.chunks = s.chunks[:n-1]
	}
}

// spansUpTo cuts spans after revision last. A span of several seconds cannot be cut, and is dropped.
func spansUpTo(spans []Span, last int64) (kept []Span) {
	for _, s := range spans {
		if s.From == s.To {
			s.Last = min(s.Last, last)
		}
		if s.First <= s.Last && s.Last <= last {
			kept = append(kept, s)
		}
	}
	return kept
}
