package backend

import (
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// TestScanInMemory checks that a scan does not read ahead pages that are already in memory.
func TestScanInMemory(t *testing.T) {
	if filtered() {
		t.Skip("a seccomp filter restricts the system calls of this process")
	}
	b := open(t, Config{})
	for rev := range 2000 {
		put(b, rev+2, "a value that takes some room, so that there are as many pages as a scan needs to read ahead")
	}
	flush(t, b)
	shared, err := b.pin()
	must(t, err)
	file := &pagesRead{}
	warm, keys := newWarmer(shared.tx, file, true), 0
	must(t, scanBolt(shared.buckets[schema.Key], warm, nil, nil, func(_, _ []byte) error { keys++; return nil }))
	if keys != 2000 || warm.run < leastRun {
		t.Errorf("the scan found %d keys, want 2000, and passed %d consecutive pages", keys, warm.run)
	}
	if len(file.calls) > 0 {
		t.Errorf("the scan read pages %v, although they were in memory", file.calls)
	}
	shared.unref()
	closeAndCheck(t, b)
}
