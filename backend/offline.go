package backend

import (
	"context"
	"io"
	"iter"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/internal/trust"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// The functions in this file are for databases that no Backend has open.

type (
	// File is a store that an offline tool has opened for reading: either the database of a member that is not running,
	// or a snapshot.
	File = dbfile.File
	// Walk is the result of a successful check of all pages of a file. It records which pages are free.
	Walk = boltfile.Walk
)

// OpenFile checks all pages of a file and then opens it for reading. It returns the same errors as
// Open. If ctx ends during the check, it returns context.Cause(ctx).
func OpenFile(ctx context.Context, path string) (*File, error) { return dbfile.OpenFile(ctx, path, "") }

// OpenSealed is like OpenFile, but also compares the small buckets with the seal. If a large file has not changed since
// a Backend has closed it, the pages of the bucket Key are checked only when they are first scanned. A Backend that
// gets the result of File.Walk checks them in CompleteCheck.
func OpenSealed(ctx context.Context, path string) (*File, error) {
	return trust.OpenSealed(ctx, path)
}

// SealPath returns the path of the seal of the database at path.
func SealPath(path string) string { return trust.SealPath(path) }

// RemoveSeal makes the next start treat the file at path as after a crash. It also forgets that the file is damaged.
func RemoveSeal(path string) error {
	return trust.RemoveSeal(path)
}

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
	return dbfile.Examine(ctx, path)
}

// Edit changes a database that no server has open. In one transaction, it performs the given
// operations and then deletes the buckets listed in drop.
func Edit(path string, ops []Op, drop ...schema.Bucket) error {
	return dbfile.Edit(path, ops, drop...)
}

// WriteFile writes a new database whose bucket Key contains the given revisions, which must be in
// ascending order. The iterator must not reuse the memory of keys and values. The other buckets are
// created when the database is first opened.
func WriteFile(file io.WriterAt, revisions iter.Seq2[[]byte, []byte]) error {
	return dbfile.WriteFile(file, revisions)
}

// OpenCopy opens a copy of a member's database, for a tool that changes it. The memory map has a size of
// at least mapBytes, unless the address space is too small for that.
//
// walked is the result of File.Walk for this file. If it is nil, OpenCopy checks all pages itself.
// Changes are synced only by DB.Sync. The caller must close the database with CloseBolt.
func OpenCopy(path string, mapBytes int64, walked *Walk) (*bolt.DB, error) {
	return dbfile.OpenCopy(path, mapBytes, walked)
}

// CloseBolt closes a database. Even if the database is large, this does not block other threads of
// the process for long; see vfs.Forget.
func CloseBolt(db *bolt.DB) error {
	return dbfile.CloseBolt(db)
}

// LockDir locks a directory against other processes that call LockDir, until the lock is closed or
// the process ends. Like Open, it waits for the lock for up to a second. If another process keeps
// the lock, the error is a *LockedError.
func LockDir(path string) (lock io.Closer, err error) {
	return dbfile.LockDir(path)
}

// CheckUnlocked returns a *LockedError if another process holds the lock of one of the files. The
// files are segments of a log that etcd may have open.
func CheckUnlocked(paths []string) error {
	return dbfile.CheckUnlocked(paths)
}
