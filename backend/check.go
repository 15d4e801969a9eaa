package backend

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

// CheckSize returns the reason why a file of the given size cannot be a complete database, or "" if
// it may be one. head is the start of the file, including both meta pages.
func CheckSize(head []byte, bytes int64) string { return boltfile.CheckSize(head, bytes) }

// Check checks a file that no server has open: the structure of its pages, the order of its keys,
// the presence of etcd's buckets, and that bucket Key contains revisions. It returns up to 100
// problems, or none if the file is sound. The error is not nil if the file could not be read.
func Check(ctx context.Context, path string) ([]string, error) {
	problems, _, err := Examine(ctx, path)
	return problems, err
}

// Examine makes the same checks as Check, and also returns the problems of the stored free list, if
// there is one. A damaged list does not mean that data is damaged. This package discards the list
// before it changes a file; see boltfile.ForgetFreeList. But other programs may rely on the list and
// overwrite pages that are in use.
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
		if n++; n%hashCheckEvery == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, _, _, ok := schema.ParseRevision(k); !ok {
			report("bucket %q: key %x is not a revision", schema.Key.Name(), k)
		}
		return nil
	})
	return problems, err
}
