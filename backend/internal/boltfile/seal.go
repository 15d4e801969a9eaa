package boltfile

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
)

// State identifies a committed state of a file. Every commit leads to another one.
type State struct {
	Transaction uint64 `json:"transaction"`
	Root        uint64 `json:"root"`
	Pages       uint64 `json:"pages"`
}

// StateOf returns the newest state of a file, or the zero State if neither meta page is valid.
func StateOf(f *os.File) (State, error) {
	data, err := mapFile(f)
	if err != nil {
		return State{}, err
	}
	var s State
	if m := newestMeta(data); m != nil {
		s = State{m.txid, m.root, m.pages}
	}
	return s, munmap(data)
}

// Seal returns a text that identifies the newest state of a file, together with its stored free list. Every commit
// and every change of this list or its header leads to another text. The result is empty if the file has no valid list.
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
	own, ids, problem := w.storedFreeList()
	if problem != "" {
		return ""
	}
	seal := fmt.Sprintf("transaction %d, root %d, %d pages, free list on page %d with SHA-256 %x\n",
		w.txid, w.root, w.pages, w.freeList, sha256.Sum256(ids))
	// The next commit frees as many pages as the header claims. The usual number is implied, so that the seals of
	// 0.7.0, which never have it, cover it, too.
	if usual := (pageHeaderBytes+uint64(len(ids)))/w.pageSize + 1; own.length() != usual {
		seal += fmt.Sprintf("the list takes %d pages\n", own.length())
	}
	return seal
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
