package boltfile

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
)

// Seal returns a text that identifies the newest state of a file, together with its stored free list. Every commit
// and every change of this list leads to another text. The result is empty if the file has no valid list.
// The caller must hold the lock of the file.
func Seal(f *os.File) (string, error) {
	w, err := NewWalker(f, 1)
	if err != nil {
		return "", err
	}
	seal := w.seal()
	return seal, w.Close()
}

func (w *Walker) seal() string {
	if w.full() {
		return ""
	}
	_, ids, problem := w.storedFreeList()
	if problem != "" {
		return ""
	}
	return fmt.Sprintf("transaction %d, root %d, %d pages, free list on page %d with SHA-256 %x\n",
		w.txid, w.root, w.pages, w.freeList, sha256.Sum256(ids))
}

// CheckSealed is like Check. But if the file still has the given seal, it leaves out the pages of one bucket, and
// relies on the stored free list. The result is then partial, and a LiveCheck of this bucket must follow.
func CheckSealed(ctx context.Context, f *os.File, seal, bucket string) (*Walk, error) {
	if seal == "" {
		return Check(ctx, f)
	}
	w, err := NewWalker(f, 1)
	if err != nil {
		return Check(ctx, f) // which has the better message for an empty file
	}
	w.omitted = bucket
	sound := w.seal() == seal
	for sound && w.Step(WalkPages) {
		sound = ctx.Err() == nil
	}
	sound = sound && !w.full()
	if err := errors.Join(w.Close(), context.Cause(ctx)); err != nil {
		return nil, err
	}
	if !sound {
		return Check(ctx, f)
	}
	return &Walk{state: w.boltMeta, partial: true}, nil
}
