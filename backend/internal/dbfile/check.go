package dbfile

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Walk is the result of a successful check of all pages of a file. It records which pages are free.
type Walk = boltfile.Walk

const maxProblems = 100

// keysPerContextCheck is the number of keys after which a long scan checks its context.
const keysPerContextCheck = 4096

// Examine returns the problems of a file and of its stored free list; see backend.Examine.
func Examine(ctx context.Context, path string) (problems, freeList []string, err error) {
	f, err := openLocked(path, os.O_RDONLY)
	if err != nil {
		return nil, nil, err
	}
	problems, freeList, err = boltfile.Examine(ctx, f, maxProblems)
	if err != nil || len(problems) > 0 {
		return problems, freeList, errors.Join(err, closeLocked(f))
	}
	store, err := openRead(f)
	if err != nil {
		return nil, nil, err
	}
	defer store.Close()
	problems, err = store.checkRecords(ctx)
	return problems, freeList, err
}

// checkRecords returns up to 100 problems with the buckets and keys.
func (f *File) checkRecords(ctx context.Context) (problems []string, err error) {
	report := func(format string, args ...any) {
		if len(problems) < maxProblems {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	for b := range schema.Upkeep {
		if !f.Has(b) {
			report("bucket %q is missing", b.Name())
		}
	}
	n := 0
	err = f.Scan(schema.Key, nil, nil, func(k, _ []byte) error {
		if n++; n%keysPerContextCheck == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, _, _, ok := schema.ParseRevision(k); !ok {
			report("bucket %q: key %x is not a revision", schema.Key.Name(), k)
		}
		return nil
	})
	return problems, err
}

// Checked remembers a successful check of all pages of a file, so that Open need not repeat it.
type Checked struct {
	file os.FileInfo
	walk *Walk
}

// CheckPages checks a file like OpenFile.
func CheckPages(ctx context.Context, path string) (*Checked, error) {
	f, err := OpenFile(ctx, path, "")
	if err != nil {
		return nil, err
	}
	info, err := f.file.Stat()
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return &Checked{info, f.walk}, nil
}

// WalkOf returns the value of Options.Walked for the file at path. It is nil if c is nil, or about another file, or if
// the file was written after the check.
func (c *Checked) WalkOf(path string) *Walk {
	info, err := os.Stat(path)
	if c == nil || err != nil || !os.SameFile(info, c.file) || !info.ModTime().Equal(c.file.ModTime()) {
		return nil
	}
	return c.walk
}
