//go:build !386 && !arm && !wasm

package dbfile

// MostBytes is the maximum size of a database: half of the address space of a process.
const MostBytes = 1 << 46
