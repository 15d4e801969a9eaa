package backend

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

func TestSwapWhereFstatFailsAfterARename(t *testing.T) {
	// The backend does not use the offset of a descriptor, so it can mark the one that has seen the rename.
	const mark = 7
	var ofBolt *os.File
	b := open(t, Config{fstat: func(f *os.File) (fs.FileInfo, error) {
		ofBolt = f
		_, err := f.Seek(mark, io.SeekStart)
		return nil, errors.Join(err, fs.ErrNotExist)
	}})
	defer closeAndCheck(t, b) // the check needs the lock
	put(b, 2, "small")
	_, err := b.Defrag(t.Context(), DefragOptions{})
	must(t, err)
	if offset, err := ofBolt.Seek(0, io.SeekCurrent); err != nil || offset == mark {
		t.Errorf("bbolt's descriptor was not opened again: offset %d, %v", offset, err)
	}
	put(b, 3, strings.Repeat("x", 1<<20))
	flush(t, b)

	other, err := os.Open(b.Path())
	must(t, err)
	defer other.Close()
	if err := vfs.LockFile(other, false); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("a second lock returns %v, want ErrLocked", err)
	}
}
