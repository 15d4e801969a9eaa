package wal

import (
	"errors"
	"path/filepath"
	"time"
)

// ErrDisplaced means that the next start would not find the files that are open.
var ErrDisplaced = errors.New("deleted, moved or replaced while the member was running")

// placeInterval is how long syncs rely on the last call of Options.InPlace. A call after every sync costs a busy
// cluster several percent of its puts: it takes system calls, and after a stat, Linux updates the file's time at the
// next write, so that the sync can have an inode to write.
//
// So writes are acknowledged for up to this long after the files were displaced. They are in the same files as all
// earlier writes, and are rescued or lost with them. The log always checks before it starts or removes a segment,
// and when it syncs a snapshot record.
const placeInterval = 100 * time.Millisecond

// awaitPlaceIfDue calls awaitPlace, unless that has succeeded within placeInterval.
func (w *WAL) awaitPlaceIfDue() error {
	if time.Since(w.seenInPlace) < placeInterval {
		return nil
	}
	return w.awaitPlace()
}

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
	w.seenInPlace = time.Now()
	return nil
}
