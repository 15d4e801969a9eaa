package dbfile

import (
	"errors"
	"os"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// CloseBolt closes a database without blocking other threads; see backend.CloseBolt.
func CloseBolt(db *bolt.DB) error {
	path, readOnly := db.Path(), db.IsReadOnly()
	size, err := closeBolt(db, time.Sleep)
	if err != nil || readOnly {
		return err
	}
	return cutNamed(path, size)
}

// closeBolt closes a database and returns its size.
func closeBolt(db *bolt.DB, pause func(time.Duration)) (size int64, err error) {
	err = db.View(func(tx *bolt.Tx) error { size = tx.Size(); return nil })
	return size, errors.Join(err, CloseMapped(db, size, pause))
}

// CloseMapped closes a database of the given size. The caller must pass the size, because bbolt
// cannot be asked for it if the database is damaged. The size must not exceed that of the memory
// map, because the addresses after the map may be other memory of the process. The file may be
// longer than the map, so do not pass the size of the file.
func CloseMapped(db *bolt.DB, size int64, pause func(time.Duration)) error {
	vfs.Forget(boltfile.Mapped(db, size), pause)
	return db.Close()
}

// CloseSlowly is like CloseBolt, for a database that may have lost its name. file is a second descriptor of it, which
// stays open. pause is called between the steps in which the memory is released.
func CloseSlowly(db *bolt.DB, file *os.File, pause func(time.Duration)) error {
	size, err := closeBolt(db, pause)
	if err != nil {
		return err
	}
	return cutClosed(file, size)
}
