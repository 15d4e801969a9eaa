package dbfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// A second process may have looked for the file before the first one created it. It then calls createFile too, which
// must not replace the file.
func TestCreationsAtOnce(t *testing.T) {
	first := fileWith(t, 3)
	defer first.Close()
	must(t, createFile(first.Path(), Options{}))
	if files, err := os.ReadDir(filepath.Dir(first.Path())); err != nil || len(files) != 1 {
		t.Errorf("the directory contains %v, %v; want only the database", files, err)
	}
	second, err := OpenFile(t.Context(), first.Path(), "")
	must(t, err)
	defer second.Close()
	if last, _ := LastRevision(second.tx.Bucket(schema.Key.Bytes())); last != 2 {
		t.Errorf("the file ends at revision %d, so the data of the first process is missing", last)
	}
}
