package backend

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// withDeletedSecrets returns a store in which secrets were deleted between other values. Both have all sizes, up to
// several pages.
func withDeletedSecrets(t *testing.T, random *rand.Rand) *Backend {
	b := open(t, Config{})
	var deletions []Op
	for i := 2; i < 1500; i++ {
		word := "public"
		if random.IntN(3) > 0 {
			word = "secret"
			deletions = append(deletions, Op{Bucket: schema.Key, Key: revKey(i), Delete: true})
		}
		put(b, i, strings.Repeat(word, 1+random.IntN(1<<random.IntN(14))))
	}
	put(b, 1500, "the last")
	flush(t, b)
	background(t, b, deletions)
	flush(t, b)
	return b
}

func imageFrom(t *testing.T, s *Snapshot, offset int64) []byte {
	t.Helper()
	var image bytes.Buffer
	_, err := s.WriteFrom(&image, offset)
	must(t, err)
	return image.Bytes()
}

func TestSnapshotLacksDeletedValues(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	b := withDeletedSecrets(t, random)
	defer closeAndCheck(t, b)
	want := dumpNow(t, b)
	s, err := b.Snapshot(t.Context())
	must(t, err)
	defer s.Close()
	put(b, 1501, "a later secret")
	flush(t, b)
	if file, err := os.ReadFile(b.Path()); !bytes.Contains(file, []byte("secretsecret")) {
		t.Fatalf("the file itself has no deleted value, %v", err)
	}

	image := imageFrom(t, s, 0)
	if bytes.Contains(image, []byte("secret")) {
		t.Error("the snapshot has a secret")
	}
	path := filepath.Join(t.TempDir(), "db")
	must(t, os.WriteFile(path, image, 0o600))
	restored := open(t, Config{Path: path})
	defer closeAndCheck(t, restored)
	if dumpNow(t, restored) != want {
		t.Error("the snapshot has other values than the store")
	}
	for range 20 { // a state transfer can continue at any byte
		offset := random.Int64N(s.Size())
		if !bytes.Equal(imageFrom(t, s, offset), image[offset:]) {
			t.Fatalf("the snapshot differs if it is read from offset %d", offset)
		}
	}
}

// A chunk can begin far from the header that tells whether its pages are in use.
func TestSnapshotOfLongValues(t *testing.T) {
	b := open(t, Config{})
	defer closeAndCheck(t, b)
	const repeats = 500_000
	for i, word := range []string{"public", "secret", "public"} {
		put(b, 2+i, strings.Repeat(word, repeats))
		flush(t, b)
	}
	background(t, b, []Op{{Bucket: schema.Key, Key: revKey(3), Delete: true}})
	flush(t, b)
	s, err := b.Snapshot(t.Context())
	must(t, err)
	defer s.Close()
	image := imageFrom(t, s, 0)
	if n := bytes.Count(image, []byte("public")); n != 2*repeats || bytes.Contains(image, []byte("secret")) {
		t.Errorf("the snapshot has a secret, or %d instead of %d public words", n, 2*repeats)
	}
}

// editedByBolt changes a file as another program would. bbolt then stores its free list in the file.
func editedByBolt(t *testing.T, edit func(*bolt.Bucket) error) *Backend {
	b := holed(t, Config{}, 300)
	must(t, b.Close())
	db, err := bolt.Open(b.Path(), 0o600, nil)
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte("foreign"))
		return errors.Join(err, edit(bucket))
	}))
	must(t, db.Close())
	return open(t, Config{Path: b.Path()})
}

func TestSnapshotKeepsAStoredFreeList(t *testing.T) {
	b := editedByBolt(t, func(*bolt.Bucket) error { return nil })
	defer closeAndCheck(t, b)
	s, err := b.Snapshot(t.Context())
	must(t, err)
	defer s.Close()
	put(b, 300, "this commit drops the list from the file")
	flush(t, b)
	path := filepath.Join(t.TempDir(), "db")
	must(t, os.WriteFile(path, imageFrom(t, s, 0), 0o600))
	db, err := bolt.Open(path, 0o600, nil)
	must(t, err)
	defer db.Close()
	must(t, db.View(func(tx *bolt.Tx) error { return <-tx.Check() }))
}

func TestSnapshotOfANestedBucketFails(t *testing.T) {
	b := editedByBolt(t, func(outer *bolt.Bucket) error {
		inner, err := outer.CreateBucket([]byte("inner"))
		return errors.Join(err, inner.Put([]byte("key"), make([]byte, 1<<16)))
	})
	defer b.Close()
	s, err := b.Snapshot(t.Context())
	must(t, err)
	defer s.Close()
	if _, err := s.WriteTo(io.Discard); !errors.Is(err, boltfile.ErrNestedBucket) {
		t.Errorf("the snapshot has ended with %v, want %v", err, boltfile.ErrNestedBucket)
	}
}
