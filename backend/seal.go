package backend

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
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// A seal lets a start find the damage that has occurred since a clean stop. For a large file, it also saves the time
// for reading all pages, which the backend otherwise needs to check them and to find the free ones:
//
//	            small file                            large file
//	Close       seals the checksums of all buckets    seals those of the small buckets, and stores the free list
//	OpenSealed  checks all pages, and small buckets   checks only the small buckets
//	Open        checks bucket Key, removes the seal   uses the stored free list, removes the seal
//	Verify                                            checks bucket Key while the member serves requests
//
// The seal names the last transaction. So it no longer applies once etcd or an earlier release has committed anything
// to the file. While the file is open, a seal exists only to record damage.

// LargeBytes is the size from which a start after a clean stop does not read the file. A basic cloud volume reads a
// smaller file within a second.
const LargeBytes = boltfile.LargeBytes

// Provenance says who has last written a file.
type Provenance int32

const (
	// Unsealed means that it is unknown, as after a crash.
	Unsealed Provenance = iota
	// Sealed means that nothing has been committed since a clean stop, or that the file was installed with Replace.
	Sealed
	// Foreign means that another program has committed since a clean stop. It may have rewritten anything.
	Foreign
)

// Provenance returns who has written the file before this backend.
func (b *Backend) Provenance() Provenance { return Provenance(b.provenance.Load()) }

// Trusted reports whether the file has data that was accepted without a check, after a crash or with Replace. A seal
// preserves this, because its checksums only show that this data has not changed since.
func (b *Backend) Trusted() bool { return b.trusted.Load() }

// SetTrusted sets the result of Trusted.
func (b *Backend) SetTrusted(trusted bool) { b.trusted.Store(trusted) }

// OpenSealed is like OpenFile, but also compares the small buckets with the seal. If a large file has not changed since
// a Backend has closed it, the pages of the bucket Key are checked only when they are first scanned. A Backend that
// gets the result of File.Walk checks them in CompleteCheck.
func OpenSealed(ctx context.Context, path string) (*File, error) {
	seal := readSeal(path)
	file, err := openChecked(ctx, path, seal.FreeList)
	if err != nil {
		return nil, err
	}
	if err := seal.checkSmall(file.tx); err != nil {
		return nil, errors.Join(refused(path, err), file.Close())
	}
	return file, nil
}

// refused returns the error for a file that only its seal accuses.
func refused(path string, reason error) error {
	return fmt.Errorf("%s: %w (if you have replaced or repaired this file, remove %s)", path, reason, sealPath(path))
}

// checkSmall returns an error if a start cannot rely on the buckets other than Key.
func (s *seal) checkSmall(tx *bolt.Tx) error {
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

// breakSeal compares a file that was just opened with its seal, and then removes the seal. Damaged changes are
// recorded, but are not an error, because the store may be able to tell them from the others.
func (b *Backend) breakSeal(s seal, shared *sharedTx) error {
	if err := b.current.learn(shared); err != nil {
		return fmt.Errorf("%s: %w", b.cfg.Path, err)
	}
	if s.accuses(shared.tx) {
		s.Damage.Mark = cmp.Or(s.Damage.Mark, rand.Text()) // the seal of 0.8.0 has none
		b.current.content.damage.Store(s.Damage)
		routine.Signal(b.damageChanged)
	}
	err := s.checkSmall(shared.tx)
	if err == nil && s.Sums != nil && s.Sums.Revision != unknownRevision && s.Sums.Revision != shared.written.revision {
		err = boltfile.Corruptf("the history ends at revision %d instead of %d",
			shared.written.revision, s.Sums.Revision)
	}
	if err != nil {
		return errors.Join(refused(b.cfg.Path, shared.damaged(schema.Meta, err)), b.unsealAt(shared))
	}
	if s.Sums != nil && s.Sums.Changes != nil {
		if sum, err := shared.sumChanges(); err == nil && sum != *s.Sums.Changes {
			_ = shared.damaged(schema.Key, boltfile.Corruptf("the history has changed since the member stopped"))
		}
	}
	b.provenance.Store(int32(s.provenance))
	b.SetTrusted(s.Trusted || s.provenance != Sealed && shared.index > 0)
	return b.unsealAt(shared)
}

// sumChanges returns the value of sealedSums.Changes.
func (s *sharedTx) sumChanges() (sum uint64, err error) {
	err = s.scan(schema.Key, nil, nil, func(k, v []byte) error {
		sum += pairSum(schema.Key, k, v)
		return nil
	})
	return sum, err
}

// unseal replaces the seal with one that has only the known damage, or removes it if there is none. No commit may be
// in progress.
func (b *Backend) unseal() error { return b.unsealAt(b.state.Load().shared) }

// unsealAt is like unseal. shared is the newest state, which need not be installed yet.
func (b *Backend) unsealAt(shared *sharedTx) (err error) {
	var s seal
	if s.recordDamage(shared); s.Damage != nil && !b.cfg.NoChecksums {
		if s.State, err = boltfile.StateOf(b.current.file); err != nil {
			return err
		}
		return s.write(&b.cfg)
	}
	switch err := os.Remove(sealPath(b.cfg.Path)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil || b.cfg.NoSync:
		return err
	}
	return b.cfg.syncDir(filepath.Dir(b.cfg.Path))
}

// seal seals the file if its last commit has succeeded. Close calls it after the committer has ended.
func (b *Backend) seal() {
	var err error
	switch failure := b.Err(); {
	case failure == nil:
		err = b.writeSeal(b.state.Load().shared)
	case !errors.Is(failure, ErrAbandoned) && b.Damage() != nil:
		err = b.unseal()
	}
	if err != nil {
		b.cfg.Logger.Warn("could not seal the database, so the next start will read all of it", zap.Error(err))
	}
}

func (b *Backend) writeSeal(shared *sharedTx) (err error) {
	s := seal{Trusted: b.Trusted()}
	large := shared.tx.Size() >= b.cfg.largeBytes
	if !b.cfg.NoChecksums {
		s.Sums = shared.sealedSums(!large)
		s.recordDamage(shared)
	}
	var listErr error
	// Without syncs, a power failure could leave the seal, but not the pages.
	if large && !b.cfg.NoSync && b.Damage() == nil {
		s.FreeList, listErr = b.storeFreeList(shared.tx.Size())
	}
	if s.Sums == nil && s.FreeList == "" {
		return listErr
	}
	// If only a tool has used a foreign file, the store has yet to learn of that. So the state stays unsealed.
	if b.Provenance() != Foreign || b.current.content.expect.Load() != nil {
		if s.State, err = boltfile.StateOf(b.current.file); err != nil {
			return err
		}
	}
	return errors.Join(listErr, s.write(&b.cfg))
}

// sealedSums returns the checksums for a seal, with that of bucket Key if changes is set. It records any damage that it
// meets, because the seal must not confirm damaged data.
func (s *sharedTx) sealedSums(changes bool) *sealedSums {
	sums := &sealedSums{Applied: s.index, Small: s.written.small, Revision: unknownRevision}
	err := s.guard(schema.Key, func() error {
		main, _ := s.lastRevision()
		sums.Revision = min(int64(main), s.written.revision)
		return nil
	})
	if err != nil || !changes {
		return sums
	}
	sum, err := s.sumChanges()
	var check fileCheck
	defer check.close()
	for err == nil && !check.done {
		err = check.piece(s, s.expectation(), checkSizes.Most)
	}
	if err == nil {
		sums.Changes = &sum
	}
	return sums
}

// storeFreeList stores the free list in a file of the given size, and returns the value of seal.FreeList.
func (b *Backend) storeFreeList(size int64) (string, error) {
	// The list takes 8 bytes for each free page. After a failed commit, bbolt would read the whole file.
	if err := b.checkRoom(size / int64(newPageBytes) * 8); err != nil {
		return "", err
	}
	db := b.current.db
	db.NoFreelistSync = false
	if err := db.Update(func(*bolt.Tx) error { return nil }); err != nil {
		return "", err
	}
	return boltfile.Seal(b.current.file)
}
