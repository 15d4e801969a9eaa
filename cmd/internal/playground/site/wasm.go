package main

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// The binary format of WebAssembly has a header, and then sections. Each has an ID, its size, the number of its entries, and the entries.
// Numbers have a variable length (LEB128), as in package binary.
const (
	headerBytes = 8

	globalSection = 6
	exportSection = 7
	codeSection   = 10
	dataSection   = 11
)

// reader reads the output of Go's linker, so it does not check for errors.
type reader []byte

func (r *reader) bytes(n int) []byte {
	read := (*r)[:n]
	*r = (*r)[n:]
	return read
}

// encoded returns the bytes of the next number.
func (r *reader) encoded() []byte {
	return r.bytes(1 + slices.IndexFunc(*r, func(b byte) bool { return b < 0x80 }))
}

// number returns the next number, which must not be negative.
func (r *reader) number() int {
	n, _ := binary.Uvarint(r.encoded())
	return int(n) //nolint:gosec // smaller than the program
}

func appendNumber(b []byte, n int) []byte { return binary.AppendUvarint(b, uint64(n)) } //nolint:gosec // not negative

// section returns the content of a section, and the bytes before its size and after its end.
func section(program []byte, id byte) (before []byte, content reader, after []byte) {
	for r := reader(program[headerBytes:]); ; {
		found := r.bytes(1)[0] == id
		before = program[:len(program)-len(r)]
		if content = r.bytes(r.number()); found {
			return before, content, r
		}
	}
}

// exportRegisters exports all global variables of a program, as "register0" and so on. Go keeps its stack pointer and its current goroutine in
// them, so the worker cannot copy a running program without them.
func exportRegisters(program []byte) []byte {
	const kindGlobal = 3
	_, globals, _ := section(program, globalSection)
	registers := globals.number()
	before, old, after := section(program, exportSection)
	exports := appendNumber(nil, old.number()+registers)
	exports = append(exports, old...)
	for i := range registers {
		name := fmt.Sprint("register", i)
		exports = append(appendNumber(exports, len(name)), name...)
		exports = appendNumber(append(exports, kindGlobal), i)
	}
	return slices.Concat(appendNumber(slices.Clip(before), len(exports)), exports, after)
}

// joinData replaces the segments of initial data with a single one. Go's linker makes 100,000 of them to leave out zeros, but their addresses
// compress much worse than the zeros would.
func joinData(program []byte) []byte {
	before, segments, after := section(program, dataSection)
	var memory []byte
	for range segments.number() {
		segments.bytes(2) // the first memory, and i32.const
		address := segments.number()
		segments.bytes(1) // end
		data := segments.bytes(segments.number())
		memory = append(memory, make([]byte, max(0, address+len(data)-len(memory)))...)
		copy(memory[address:], data)
	}
	head := appendNumber([]byte{1, 0, i32Const, 0, end}, len(memory)) // one segment, at address 0
	return slices.Concat(appendNumber(slices.Clip(before), len(head)+len(memory)), head, memory, after)
}
