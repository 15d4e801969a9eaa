package backend

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// TestWriteFile checks that a file created by WriteFile is a valid store that accepts further writes.
func TestWriteFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	f, err := os.Create(path)
	must(t, err)
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, i%5*3000) }
	const revisions = 3000 // several times the size that WriteFile buffers
	must(t, WriteFile(f, func(yield func(k, v []byte) bool) {
		for i := 2; i < revisions && yield(revKey(i), value(i)); i++ {
		}
	}))
	must(t, f.Close())
	b := open(t, Config{Path: path})
	defer closeAndCheck(t, b)
	put(b, revisions, string(value(revisions)))
	flush(t, b)
	n, view := 2, b.View()
	defer view.Close()
	must(t, view.Scan(nil, nil, func(k, v []byte) error {
		if !bytes.Equal(k, revKey(n)) || n < revisions && !bytes.Equal(v, value(n)) {
			t.Fatalf("entry %d is %x with %d bytes", n, k, len(v))
		}
		n++
		return nil
	}))
	if n != revisions+1 || b.state.Load().shared.buckets[schema.Lease] == nil {
		t.Errorf("the scan ended at entry %d, or a bucket is missing", n)
	}
}
