package dbfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	bolt "go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/simdisk"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Options configures Open. backend.Config documents the fields that it shares.
type Options struct {
	InitialMmapBytes int64
	FreelistArray    bool
	NoSync           bool
	Mlock            bool
	FreeBytes        func(dir string) (int64, error) // may be nil
	// NeededBytes, if positive, is the size to which the file may have to grow. The memory map gets only this size if
	// the address space has no room for InitialMmapBytes, for example beside the map of the file that it will replace.
	NeededBytes int64
	// Walked is the result of an earlier check of this file. If it is nil, Open checks all pages.
	Walked *Walk
	// Fresh is set for a file that the caller has just written, and will check itself. Its free list is correct.
	Fresh bool
}

// DB is a database that Open has opened.
type DB struct {
	*bolt.DB
	file *os.File // bbolt's descriptor
}

// Open opens or creates a bbolt file with the options that all files of the backend share.
func Open(path string, cfg Options) (*DB, error) {
	if err := putBack(path); err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		if err = createFile(path, cfg); err == nil {
			info, err = os.Stat(path)
		}
	}
	if err != nil {
		return nil, err
	}
	size := info.Size()
	opts := &bolt.Options{
		NoFreelistSync: true,
		FreelistType:   bolt.FreelistMapType,
		NoSync:         cfg.NoSync,
		Mlock:          cfg.Mlock,
	}
	if cfg.FreelistArray {
		opts.FreelistType = bolt.FreelistArrayType
	}
	foreign := size > 0 && !cfg.Fresh // another program may have written it
	sizes := mapSizes(path, cfg, size)
	db, err := openMapped(path, opts, sizes[0], func(f *os.File) error {
		if !foreign {
			return nil
		}
		if !cfg.NoSync {
			if err := boltfile.SyncMeta(f); err != nil {
				return fmt.Errorf("backend: make the last commit of %s durable: %w", path, err)
			}
		}
		return boltfile.ListFree(f, cfg.Walked, cfg.NoSync)
	})
	// If the address space of the process is limited, a smaller map may still fit.
	sizes = append(sizes, max(cfg.InitialMmapBytes, 2*size))
	if cfg.NeededBytes > 0 {
		sizes = append(sizes, max(cfg.NeededBytes, 2*size, 1<<30)) // a few writes can exceed a small quota by far
	}
	for _, bytes := range sizes[1:] {
		if errors.Is(err, syscall.ENOMEM) && bytes < sizes[0] {
			db, err = openMapped(path, opts, bytes, boltfile.ForgetFreeList)
		}
	}
	if errors.Is(err, syscall.ENOMEM) && !cfg.Mlock {
		err = fmt.Errorf("%w; its memory map needs %d MiB of address space: raise ulimit -v, or LimitAS of the service",
			err, slices.Min(sizes)>>20)
	}
	return db, err
}

// createFile creates an empty store atomically and durably: the file gets its name only when it is
// complete, because bbolt panics on a file that a full disk or a crash has truncated. If another
// process creates the file first, that file stays.
func createFile(path string, cfg Options) error {
	f, err := os.CreateTemp(dirAndName(path))
	if err != nil {
		return fmt.Errorf("backend: create %s: %w", path, err)
	}
	temp := f.Name()
	defer os.Remove(temp)
	if err = f.Close(); err == nil {
		err = fillEmpty(temp, cfg)
	}
	if err == nil {
		err = linkNew(temp, path)
	}
	if err == nil {
		err = vfs.OS{}.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("backend: create %s: %w", path, err)
	}
	return nil
}

func fillEmpty(path string, cfg Options) error {
	db, err := boltOpen(path, &bolt.Options{NoFreelistSync: true, FreelistType: bolt.FreelistMapType, NoSync: cfg.NoSync})
	if err != nil {
		return err
	}
	err = createBuckets(db)
	return errors.Join(err, db.Close())
}

// linkNew gives a file its final name, unless a file with that name exists. On file systems without hard
// links it uses a rename, which may overwrite a file that another process creates at the same moment.
func linkNew(temp, path string) error {
	err := os.Link(temp, path)
	if err == nil || errors.Is(err, os.ErrExist) {
		return nil
	}
	if _, statErr := os.Stat(path); statErr == nil {
		return nil
	}
	return os.Rename(temp, path)
}

// openMapped opens a file with a memory map of fixed size. Writes that would extend the file beyond the
// map fail. Without this limit, bbolt would try to enlarge the map. It would first wait until no read
// transaction is open, and the backend always has one.
//
// openMapped calls the function prepare with the locked file before bbolt opens it.
func openMapped(path string, opts *bolt.Options, mapBytes int64, prepare func(*os.File) error) (*DB, error) {
	size := int(min(mapBytes, MostBytes))
	opts.InitialMmapSize, opts.MaxSize = size, size
	return openWritable(path, opts, prepare)
}

// openWritable opens and locks a file for writing. It calls the function prepare with the locked file
// before bbolt opens it.
func openWritable(path string, opts *bolt.Options, prepare func(*os.File) error) (*DB, error) {
	f, err := openLocked(path, os.O_RDWR)
	if err != nil {
		return nil, err
	}
	if err := prepare(f); err != nil {
		return nil, errors.Join(err, closeLocked(f))
	}
	db, err := openOpened(f, opts)
	if err != nil {
		return nil, err
	}
	return &DB{db, f}, nil
}

// openOpened lets bbolt use a file that is already open and locked. It takes ownership of the file.
// bbolt locks the file again; see handOver.
func openOpened(f *os.File, opts *bolt.Options) (*bolt.DB, error) {
	if err := handOver(f, opts); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	opts.OpenFile = func(string, int, os.FileMode) (*os.File, error) { return f, nil }
	db, err := boltOpen(f.Name(), opts)
	switch {
	case err == nil:
		return db, nil
	case errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum), errors.Is(err, berrors.ErrVersionMismatch):
		return nil, boltfile.Corruptf("%s: %v", f.Name(), err)
	default:
		return nil, fmt.Errorf("backend: open %s: %w", f.Name(), err)
	}
}

// boltOpen calls bolt.Open. If a test simulates the disk, it leaves this call to the disk, which must see the syncs of bbolt.
func boltOpen(path string, opts *bolt.Options) (*bolt.DB, error) {
	type opener interface {
		OpenBolt(string, os.FileMode, *bolt.Options) (*bolt.DB, error)
	}
	if d, ok := simdisk.Of(path).(opener); ok {
		return d.OpenBolt(path, 0o600, opts)
	}
	return bolt.Open(path, 0o600, opts)
}

// OpenCopy opens a file for a tool that changes it, without syncs; see backend.OpenCopy.
func OpenCopy(path string, mapBytes int64, walked *Walk) (*bolt.DB, error) {
	db, err := openWritable(path, &bolt.Options{
		NoFreelistSync: true, FreelistType: bolt.FreelistMapType, InitialMmapSize: int(min(mapBytes, MostBytes)), NoSync: true,
	}, func(f *os.File) error { return boltfile.ListFree(f, walked, true) })
	if errors.Is(err, syscall.ENOMEM) && mapBytes > 0 {
		return OpenCopy(path, 0, nil)
	}
	if err != nil {
		return nil, err
	}
	return db.DB, nil
}

func createBuckets(db *bolt.DB) error {
	err := db.Update(func(tx *bolt.Tx) error {
		for bucket := range schema.Upkeep {
			if _, err := tx.CreateBucketIfNotExists(bucket.Bytes()); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	// This second, empty transaction frees the pages of the first one while there are no readers. A
	// new store then has five pages, as in etcd.
	return db.Update(func(*bolt.Tx) error { return nil })
}

// AddMissingBuckets creates those of etcd's buckets that db lacks.
func AddMissingBuckets(db *bolt.DB) error {
	missing := 0
	if err := db.View(func(tx *bolt.Tx) error {
		for bucket := range schema.Upkeep {
			if tx.Bucket(bucket.Bytes()) == nil {
				missing++
			}
		}
		return nil
	}); err != nil || missing == 0 {
		return err
	}
	return createBuckets(db)
}
