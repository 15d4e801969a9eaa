package dbfile

import (
	"io"
	"iter"
	"os"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// NewPageBytes is the size of the pages in a new file. bbolt chooses the same size.
var NewPageBytes = os.Getpagesize()

// writeFileBytes is the number of bytes in keys and values after which WriteFile writes pages.
const writeFileBytes = 4 << 20

// WriteFile writes a new database with the given revisions; see backend.WriteFile.
func WriteFile(file io.WriterAt, revisions iter.Seq2[[]byte, []byte]) error {
	l, held := boltfile.NewLoader(file, NewPageBytes), 0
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
