package site

import (
	"bytes"
	"slices"
)

// Browsers can decompress only gzip by themselves, and gzip does badly with code: the same instructions recur, but with other operands between
// them. So split moves each kind of operand to a stream of its own, which makes the download a quarter smaller. page/unpack.js reverses it.

// The streams. The first one has a form for each instruction, and the operands that help to predict the next form.
const (
	forms = iota
	singles
	offsets
	callees
	addresses
	// These streams contain differences. The lower seven bits of each byte are relative to the same byte of the previous operand.
	returns
	branches
	jumps
	cases
	streamCount
)

// The opcodes that split tells apart.
const (
	end, br, brIf, brTable, call, callIndirect = 0x0b, 0x0c, 0x0d, 0x0e, 0x10, 0x11
	localSet, firstLoad, i64Store, lastStore   = 0x21, 0x28, 0x37, 0x3e
	i32Const, i64Const, f32Const, f64Const     = 0x41, 0x42, 0x43, 0x44
	prefixed                                   = 0xfc
)

// Most forms are opcodes. These are the others.
const (
	formSingle  = 0xe0 + iota // any byte
	formNumber                // any number
	formCase                  // an entry of br_table
	formReturn                // i64.const with the address to which the next call returns
	formAddress               // i64.const with another large number
	formJump                  // i32.const with the number of the block at which a function continues
)

// form describes the bytes that a byte in the stream forms stands for.
type form struct {
	Opcode   int   `json:"opcode"`   // -1 for none
	Operands []int `json:"operands"` // their streams
}

// layout describes the result of split: the bytes before the code, the streams, and the bytes after the code.
type layout struct {
	Before  int    `json:"before"`
	Streams []int  `json:"streams"` // their sizes
	Forms   []form `json:"forms"`
	// Singles is the stream whose operands have one byte. FirstRelative is the first stream with differences.
	Singles       int `json:"singles"`
	FirstRelative int `json:"firstRelative"`
	// Packed and Unpacked are the sizes of the result and of the program.
	Packed   int `json:"packed"`
	Unpacked int `json:"unpacked"`
}

func allForms() []form {
	all := make([]form, 256)
	for i := range all {
		all[i] = form{i, []int{}}
		if firstLoad <= i && i <= lastStore {
			all[i].Operands = []int{forms, offsets}
		}
	}
	// Blocks, variables, the size of the memory, and others with a small operand.
	for _, opcode := range []int{0x02, 0x03, 0x04, 0x20, localSet, 0x22, 0x23, 0x24, 0x3f, 0x40, i32Const, prefixed} {
		all[opcode].Operands = []int{forms}
	}
	all[br].Operands, all[brIf].Operands, all[brTable].Operands = []int{branches}, []int{branches}, []int{addresses}
	all[call].Operands, all[callIndirect].Operands, all[i64Const].Operands = []int{callees}, []int{forms, forms}, []int{offsets}
	all[formSingle], all[formNumber], all[formCase] = form{-1, []int{singles}}, form{-1, []int{addresses}}, form{-1, []int{cases}}
	all[formReturn], all[formAddress], all[formJump] = form{i64Const, []int{returns}}, form{i64Const, []int{addresses}}, form{i32Const, []int{jumps}}
	return all
}

type splitter struct {
	forms    []form
	streams  [streamCount][]byte
	previous [streamCount][10]byte // the last operand; a number has at most 10 bytes
}

// split rearranges a program so that it compresses better.
func split(program []byte) ([]byte, layout) {
	_, code, after := section(program, codeSection)
	functions := code.number()
	before := program[:len(program)-len(after)-len(code)]
	s := splitter{forms: allForms()}
	for range functions {
		size := peek(code)
		s.take(&code, formNumber)
		body := reader(code.bytes(size))
		for range 1 + 2*peek(body) { // the number of groups of local variables, and the size and the type of each
			s.take(&body, formNumber)
		}
		for len(body) > 0 {
			s.instruction(&body)
		}
	}
	packed := slices.Concat(before, slices.Concat(s.streams[:]...), after)
	l := layout{Before: len(before), Forms: s.forms, Singles: singles, FirstRelative: returns, Packed: len(packed), Unpacked: len(program)}
	for _, stream := range s.streams {
		l.Streams = append(l.Streams, len(stream))
	}
	return packed, l
}

func peek(r reader) int { return r.number() }

func (s *splitter) instruction(r *reader) {
	chosen, next := (*r)[0], (*r)[1:]
	repeated, times := byte(formSingle), 0
	switch chosen {
	case brTable:
		repeated, times = formCase, peek(next)+1
	case f32Const:
		times = 4
	case f64Const:
		times = 8
	case i32Const:
		if next.encoded(); bytes.HasPrefix(next, []byte{localSet, 0}) {
			chosen = formJump
		}
	case i64Const:
		if size := len(next.encoded()); size == 5 && bytes.HasPrefix(next, []byte{i64Store, 3, 0, i32Const}) {
			chosen = formReturn
		} else if size > 2 {
			chosen = formAddress
		}
	}
	s.take(r, chosen)
	for range times {
		s.take(r, repeated)
	}
}

// take moves the next bytes, which have the given form, to the streams.
func (s *splitter) take(r *reader, chosen byte) {
	s.streams[forms] = append(s.streams[forms], chosen)
	if s.forms[chosen].Opcode >= 0 {
		r.bytes(1)
	}
	for _, stream := range s.forms[chosen].Operands {
		if stream == singles {
			s.streams[stream] = append(s.streams[stream], r.bytes(1)...)
			continue
		}
		for i, b := range r.encoded() {
			if previous := &s.previous[stream][i]; stream >= returns {
				b, *previous = b&0x80|(b-*previous)&0x7f, b
			}
			s.streams[stream] = append(s.streams[stream], b)
		}
	}
}
