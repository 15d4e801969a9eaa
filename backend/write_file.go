package backend

import (
	"io"
	"iter"
	"os"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// newPageBytes is the size of the pages in a new file. bbolt chooses the same size.
var newPageBytes = os.Getpagesize()

// writeFileBytes is the number of bytes in keys and values after which WriteFile writes pages.
const writeFileBytes = 4 << 20

// WriteFile writes a new database whose bucket Key contains the given revisions, which must be in
// ascending order. The iterator must not reuse the memory of keys and values. The other buckets are
// created when the database is first opened.
func WriteFile(file io.WriterAt, revisions iter.Seq2[[]byte, []byte]) error {
	l, held := boltfile.NewLoader(file, newPageBytes), 0
	for key, value := range revisions {
		l.Add(key, value)
		if held += len(key) + len(value); held < writeFileBytes {
			continue
		}
		if err := l.Flush(); err != nil {
			return err
		}
		held = 0
	}
	return l.Finish(schema.Key.Name())
}
