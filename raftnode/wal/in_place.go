package wal

import (
	"errors"
	"path/filepath"
)

// ErrDisplaced means that the next start would not find the files that are open.
var ErrDisplaced = errors.New("deleted, moved or replaced while the member was running")

// awaitPlace blocks while Options.InPlace returns an error, like a write to a full disk.
func (w *WAL) awaitPlace() error {
	if w.options.InPlace == nil || len(w.segments) == 0 {
		return nil
	}
	path := filepath.Join(w.dir, w.segments[len(w.segments)-1].name())
	err := w.options.InPlace(path)
	for err != nil && w.waitForSpace(err) {
		err = w.options.InPlace(path)
	}
	if w.waiting = false; err != nil {
		return w.fail(err)
	}
	return nil
}
