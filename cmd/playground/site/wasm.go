package site

import (
	"bytes"
	"encoding/binary"
	"errors"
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
// them, so the worker cannot save a running program without them.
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

// countPages changes Go's function growMemory: it only adds the pages to a new, last global variable, and the worker
// provides them. Memory cannot shrink, so a program that is restored again and again would otherwise grow without end.
func countPages(program []byte) ([]byte, error) {
	const typeI32, mutable, getGlobal, setGlobal, i32Add = 0x7f, 1, 0x23, 0x24, 0x6a
	before, globals, after := section(program, globalSection)
	count := globals.number()
	added := slices.Concat(appendNumber(nil, count+1), globals, []byte{typeI32, mutable, i32Const, 0, end})
	program = slices.Concat(appendNumber(slices.Clip(before), len(added)), added, after)

	loadArgument, storeResult, index := []byte{0x28, 2, 8}, []byte{0x36, 2, 16}, appendNumber(nil, count)
	grows := slices.Concat(loadArgument, []byte{0x40, 0}, storeResult)
	counts := slices.Concat(loadArgument, []byte{getGlobal}, index, []byte{i32Add, setGlobal}, index,
		[]byte{i32Const, 0}, storeResult)
	before, functions, after := section(program, codeSection)
	if bytes.Count(functions, grows) != 1 {
		return nil, errors.New("this version of Go has another runtime.growMemory; adapt countPages")
	}
	code := appendNumber(nil, functions.number())
	for len(functions) > 0 {
		body := bytes.Replace(functions.bytes(functions.number()), grows, counts, 1)
		code = append(appendNumber(code, len(body)), body...)
	}
	return slices.Concat(appendNumber(slices.Clip(before), len(code)), code, after), nil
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
