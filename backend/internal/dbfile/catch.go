package dbfile

import (
	"fmt"
	"runtime/debug"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
)

// ErrReadFailed is a fault in the memory map. The disk may have failed only once. If the cause is a damaged offset
// instead, the next check of the pages finds it.
var ErrReadFailed = boltfile.Corruptf("a page cannot be read")

// Catch calls use. On a damaged page, bbolt panics, or follows an offset to memory that is not mapped. In both cases,
// and if the disk fails to read a page, Catch returns an error that matches ErrCorrupt.
func Catch(use func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }:
			err = fmt.Errorf("%w: the disk has failed to read it, or it is outside the file", ErrReadFailed)
		default:
			err = boltfile.Corruptf("a page cannot be read: %v", reason)
		}
	}()
	return use()
}

// Begin begins a transaction. It ends the process if the meta pages cannot be read: bbolt then panics while it holds
// its locks, so every later call would block forever, even Close.
func Begin(db *bolt.DB, writable bool) (tx *bolt.Tx, err error) {
	if fatal := Catch(func() error { tx, err = db.Begin(writable); return nil }); fatal != nil {
		// On a new goroutine, no caller can recover from the panic.
		go panic(fmt.Sprintf("read the meta pages of the database: %v; check the disk, and start again", fatal))
		select {}
	}
	return tx, err
}
