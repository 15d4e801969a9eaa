package dbfile

import (
	"math"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// TestScanInMemory checks that a scan does not read ahead pages that are already in memory.
func TestScanInMemory(t *testing.T) {
	if filtered() {
		t.Skip("a seccomp filter restricts the system calls of this process")
	}
	f := fileWith(t, 2000)
	defer f.Close()
	var c Cursor
	defer c.Close()
	c.Resume(f.tx.Bucket(schema.Key.Bytes()), f.file, math.MaxInt)
	file, warm, keys := &pagesRead{}, &c.warm, 0
	for warm.file = file; c.InChunk(); c.Next() {
		keys++
	}
	if keys != 2000 || warm.run < leastRun {
		t.Errorf("the scan found %d keys, want 2000, and passed %d consecutive pages", keys, warm.run)
	}
	if len(file.calls) > 0 {
		t.Errorf("the scan read pages %v, although they were in memory", file.calls)
	}
}
