package command

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// lockedSnapshot returns a snapshot with a valid trailer that is open for writing, as in another program.
func lockedSnapshot(t *testing.T) *bolt.DB {
	t.Helper()
	path := filepath.Join(t.TempDir(), "snapshot.db")
	db, err := bolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	if err := errors.Join(createBucket(db, "key"), createBucket(db, "meta")); err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	hash, saved := sha256.New(), time.Now().Add(-time.Hour)
	_, readErr := file.WriteTo(hash)
	_, writeErr := file.Write(hash.Sum(nil))
	err = errors.Join(readErr, writeErr, file.Close(), os.Chtimes(path, saved, saved))
	if err = errors.Join(err, snapshot.Verify(t.Context(), path)); err != nil {
		t.Fatal(err)
	}
	return db
}

func createBucket(db *bolt.DB, name string) error {
	return db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucket([]byte(name))
		return err
	})
}

func TestStatusOfSnapshotThatChangesWhileLocked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		db := lockedSnapshot(t)
		path := db.Path()
		time.AfterFunc(time.Second, func() {
			if err := errors.Join(createBucket(db, "lease"), db.Close()); err != nil {
				t.Error(err)
			}
		})
		_, got, err := examineSnapshot(t.Context(), path, snapshot.FileOptions{LockTimeout: time.Minute})
		if err != nil || got == nil {
			t.Errorf("got %v for the status and %v for the trailer, want an error only for the trailer", err, got)
		}
	})
}

func TestFailedStatusCancelsHash(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		job := pace.New(false).Start(pace.Sizes{First: 1, Most: 1})
		defer job.Close()
		slow := pace.Observe(pace.With(t.Context(), job), func() { time.Sleep(time.Minute) })
		_, got, err := examineSnapshot(slow, lockedSnapshot(t).Path(), snapshot.FileOptions{LockTimeout: time.Second})
		if err == nil || !errors.Is(got, context.Canceled) {
			t.Errorf("got %v for the status and %v for the trailer, want a timeout and a canceled hash", err, got)
		}
	})
}
