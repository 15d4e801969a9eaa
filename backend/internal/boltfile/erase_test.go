package boltfile

import "testing"

// BenchmarkEraseFreeEnd erases the last chunk of 8 GiB of free pages. It must take no longer than the first one.
func BenchmarkEraseFreeEnd(b *testing.B) {
	const pageSize, size = 4096, 8 << 30
	e := &Eraser{pageSize: pageSize, roles: make([]pageRole, size/pageSize)}
	e.roles[0], e.roles[1] = aboveBuckets, aboveBuckets
	e.fillLastNodes()
	chunk := make([]byte, 256<<10)
	for b.Loop() {
		if err := e.Erase(chunk, size-int64(len(chunk))); err != nil {
			b.Fatal(err)
		}
	}
}
