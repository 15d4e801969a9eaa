package main

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// synthetic describes a store that this process writes directly, without a server or a log. That takes minutes for 100
// million revisions.
type synthetic struct {
	keys, revisions int
	valueBytes      int
	random          bool // each value consists of new random bytes, instead of zeros
}

// Consecutive puts write keys that are syntheticStep apart. Because this number is a prime, the puts visit every key
// before they return to the first one, but not in key order.
const syntheticStep = 7_368_787

// changes yields the puts in the form in which the database stores them.
func (s synthetic) changes(yield func(key, value []byte) bool) {
	const first = 2 // revision of the first change to a store
	name, value := []byte(keyName("many", 0)), make([]byte, s.valueBytes)
	noise := rand.NewChaCha8([32]byte{})
	digits := name[len(name)-10:]
	for n := range s.revisions {
		place, round := n%s.keys, n/s.keys
		for i, rest := len(digits)-1, place*syntheticStep%s.keys; i >= 0; i, rest = i-1, rest/10 {
			digits[i] = byte('0' + rest%10)
		}
		if s.random {
			_, _ = noise.Read(value) // never fails
		}
		kv := mvccpb.KeyValue{
			Key: name, Value: value,
			CreateRevision: int64(first + place), ModRevision: int64(first + n), Version: int64(round + 1),
		}
		encoded, err := kv.MarshalVT()
		if err != nil || !yield(revision.Start(kv.ModRevision), encoded) {
			return
		}
	}
}

// sparseFile does not write pages of zeros.
type sparseFile struct {
	*os.File
	size int64
}

const sparseBytes = 4096

var noBytes [sparseBytes]byte

func (f *sparseFile) WriteAt(b []byte, at int64) (n int, err error) {
	f.size = max(f.size, at+int64(len(b)))
	isHole := func(from int) bool {
		return bytes.Equal(b[from:min(from+sparseBytes, len(b))], noBytes[:min(sparseBytes, len(b)-from)])
	}
	for n < len(b) {
		hole, end := isHole(n), n
		for end < len(b) && isHole(end) == hole {
			end = min(end+sparseBytes, len(b))
		}
		if !hole {
			if _, err := f.File.WriteAt(b[n:end], at+int64(n)); err != nil {
				return n, err
			}
		}
		n = end
	}
	return n, nil
}

// write creates the database file at path.
func (s synthetic) write(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	sparse := &sparseFile{File: f}
	if err = backend.WriteFile(sparse, s.changes); err == nil {
		err = f.Truncate(sparse.size)
	}
	return errors.Join(err, f.Close())
}

// member creates the data directory of a member, as if it had been restored from a snapshot with these keys.
func (s synthetic) member(ctx context.Context, dir, name, peer string) error {
	database := filepath.Clean(dir) + ".db" // on the same file system, so that it can be renamed
	if err := s.write(database); err != nil {
		return err
	}
	_, err := snapshot.Restore(ctx, snapshot.RestoreOptions{
		SnapshotPath: database, Move: true, SkipHashCheck: true,
		DataDir: dir, Name: name, InitialCluster: name + "=" + peer, InitialAdvertisePeerURLs: []string{peer},
	})
	return err
}
