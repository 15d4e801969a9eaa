//go:build 386 || arm

package dbfile

// MostBytes is the maximum size of a database. A defragmentation maps two of them, and the whole
// process has an address space of only 3 or 4 GiB.
const MostBytes = 1 << 30
