package trust

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// A seal lets a start find the damage that has occurred since a clean stop. For a large file, it also saves the time
// for reading all pages, which the backend otherwise needs to check them and to find the free ones.
//
// The seal names the last transaction. So it no longer applies once etcd or an earlier release has committed anything
// to the file. While the file is open, a seal exists only to record damage.

// OpenSealed opens a file for reading, and compares it with its seal; see backend.OpenSealed.
func OpenSealed(ctx context.Context, path string) (*dbfile.File, error) {
	seal := ReadSeal(path)
	file, err := dbfile.OpenFile(ctx, path, seal.FreeList)
	if err != nil {
		return nil, err
	}
	if err := seal.checkSmall(dbfile.TxOf(file)); err != nil {
		return nil, errors.Join(refused(path, err), file.Close())
	}
	return file, nil
}

// refused returns the error for a file that only its seal accuses.
func refused(path string, reason error) error {
	return fmt.Errorf("%s: %w (if you have replaced or repaired this file, remove %s)", path, reason, SealPath(path))
}

// checkSmall returns an error if a start cannot rely on the buckets other than Key.
func (s *Seal) checkSmall(tx *bolt.Tx) error {
	if s.accuses(tx) && s.Damage.UpTo == everything {
		return s.Damage
	}
	if s.Sums == nil {
		return nil
	}
	sum, err := sumSmall(tx)
	if err != nil || sum == s.Sums.Small {
		return err
	}
	// Each new file numbers its transactions from the start, so another program, or another copy, may have the sealed
	// state by chance. It then differs in the applied index and in other pairs, too. Damage to that many bytes would
	// also break the page.
	applied := appliedIn(tx)
	if applied != s.Sums.Applied && sum-appliedSum(applied) != s.Sums.Small-appliedSum(s.Sums.Applied) {
		s.provenance, s.Sums = Foreign, nil
		return nil
	}
	return errSmallDiffers
}

func appliedSum(index uint64) uint64 {
	return pairSum(schema.Meta, []byte(schema.MetaConsistentIndex), schema.Uint64(index))
}

// Sealer writes and removes the seal of an open database. Its methods need the newest state of the file, and no commit
// may be in progress.
type Sealer struct {
	Path       string // of the database
	NoSync     bool
	LargeBytes int64 // the size from which the next start should not read the file
	SyncDir    func(dir string) error
}

// Break compares a file that was just opened with its seal, and then removes the seal. Damaged changes are
// recorded, but are not an error, because the store may be able to tell them from the others.
func (r Sealer) Break(s Seal, source *Source) error {
	if s.accuses(source.Tx) {
		s.Damage.Mark = cmp.Or(s.Damage.Mark, rand.Text()) // the seal of 0.8.0 has none
		source.State.damage.Store(s.Damage)
		source.State.Announce()
	}
	err := s.checkSmall(source.Tx)
	if err == nil && s.Sums != nil && s.Sums.Revision != unknownRevision && s.Sums.Revision != source.Sums.revision {
		err = boltfile.Corruptf("the history ends at revision %d instead of %d",
			source.Sums.revision, s.Sums.Revision)
	}
	if err != nil {
		return errors.Join(refused(r.Path, source.Damaged(schema.Meta, err)), r.Unseal(source))
	}
	if s.Sums != nil && s.Sums.Changes != nil {
		if sum, err := source.sumChanges(); err == nil && sum != *s.Sums.Changes {
			_ = source.Damaged(schema.Key, boltfile.Corruptf("the history has changed since the member stopped"))
		}
	}
	source.State.provenance = s.provenance
	source.State.SetUnconfirmed(s.Unconfirmed || s.provenance != Sealed && source.Applied > 0)
	return r.Unseal(source)
}

// sumChanges returns the value of sealedSums.Changes.
func (s *Source) sumChanges() (sum uint64, err error) {
	err = s.Guard(schema.Key, func() error {
		return dbfile.Scan(s.Revisions, dbfile.ReadAhead{File: s.File}, nil, nil, func(k, v []byte) error {
			sum += pairSum(schema.Key, k, v)
			return nil
		})
	})
	return sum, err
}

// Unseal replaces the seal with one that has only the known damage, or removes it if there is none.
func (r Sealer) Unseal(source *Source) (err error) {
	var s Seal
	if s.recordDamage(source); s.Damage != nil && source.State.checksums {
		if s.State, err = boltfile.StateOf(source.File); err != nil {
			return err
		}
		return s.write(r.Path)
	}
	switch err := os.Remove(SealPath(r.Path)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil || r.NoSync:
		return err
	}
	return r.SyncDir(filepath.Dir(r.Path))
}

// Seal seals a file at a clean stop. checkDiskSpace returns an error unless the given size fits on the disk.
func (r Sealer) Seal(source *Source, checkDiskSpace func(bytes int64) error) (err error) {
	s := Seal{Unconfirmed: source.State.Unconfirmed()}
	large := source.Tx.Size() >= r.LargeBytes
	if source.State.checksums {
		s.Sums = source.sealedSums(!large)
		s.recordDamage(source)
	}
	var listErr error
	// Without syncs, a power failure could leave the seal, but not the pages.
	if large && !r.NoSync && source.State.Damage() == nil {
		s.FreeList, listErr = storeFreeList(source, checkDiskSpace)
	}
	if s.Sums == nil && s.FreeList == "" {
		return listErr
	}
	// If only a tool has used a foreign file, the store has yet to learn of that. So the state stays unsealed.
	if source.State.provenance != Foreign || source.State.expect.Load() != nil {
		if s.State, err = boltfile.StateOf(source.File); err != nil {
			return err
		}
	}
	return errors.Join(listErr, s.write(r.Path))
}

// sealedSums returns the checksums for a seal, with that of bucket Key if changes is set. It records any damage that it
// meets, because the seal must not confirm damaged data.
func (s *Source) sealedSums(changes bool) *sealedSums {
	sums := &sealedSums{Applied: s.Applied, Small: s.Sums.small, Revision: unknownRevision}
	err := s.Guard(schema.Key, func() error {
		main, _ := dbfile.LastRevision(s.Revisions)
		sums.Revision = min(int64(main), s.Sums.revision)
		return nil
	})
	if err != nil || !changes {
		return sums
	}
	sum, err := s.sumChanges()
	check := s.State.Scrub()
	defer check.Close()
	for err == nil && !check.done {
		err = check.Chunk(s, ChunkSizes.Most)
	}
	if err == nil {
		sums.Changes = &sum
	}
	return sums
}

// storeFreeList stores the free list in the file, and returns the value of Seal.FreeList.
func storeFreeList(source *Source, checkDiskSpace func(bytes int64) error) (string, error) {
	// The list takes 8 bytes for each free page. After a failed commit, bbolt would read the whole file.
	if err := checkDiskSpace(source.Tx.Size() / int64(dbfile.NewPageBytes) * 8); err != nil {
		return "", err
	}
	db := source.Tx.DB()
	db.NoFreelistSync = false
	if err := db.Update(func(*bolt.Tx) error { return nil }); err != nil {
		return "", err
	}
	return boltfile.Seal(source.File)
}
