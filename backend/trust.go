package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/internal/trust"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Package trust decides whether the data can be trusted. This file exports its answers, and runs its checks.

// trust returns what is known about the data in the current file.
func (b *Backend) trust() *trust.State {
	if s := b.state.Load(); s != nil {
		return s.shared.handle.trust
	}
	return b.current.trust // the committer has ended
}

// Provenance returns who has written the file before this backend.
func (b *Backend) Provenance() Provenance { return b.trust().Provenance() }

// Unconfirmed reports whether the file has data that was taken on trust after a crash or with Replace. A seal
// preserves this, because its checksums only show that this data has not changed since.
func (b *Backend) Unconfirmed() bool { return b.trust().Unconfirmed() }

// SetTrusted sets the result of Trusted.
func (b *Backend) SetTrusted(unconfirmed bool) { b.trust().SetUnconfirmed(unconfirmed) }

// Expect sets the source of the expectations for the current file. Each result of expect must hold for the states that
// were committed before that call. After Replace, Expect must be called again.
func (b *Backend) Expect(expect func() Expectation) { b.trust().Expect(expect) }

// Damage returns the known damage of the file, or nil if there is none. The error matches ErrCorrupt.
func (b *Backend) Damage() error { return b.trust().Damage() }

// DamageChanged returns a channel that receives a signal whenever the result of Damage may have changed. It must have
// only one receiver.
func (b *Backend) DamageChanged() <-chan struct{} { return b.trust().Changed() }

// Condemn records that the file is wrong in a way that no check of it can locate. No later start uses the file.
func (b *Backend) Condemn(reason error) { b.trust().Condemn(reason) }

// Condemned reports whether the known damage may affect more than single changes.
func (b *Backend) Condemned() bool { return b.trust().Condemned() }

// ReportDamage records that a change in bucket Key of this view is wrong or missing. It does nothing after the disk
// has failed in a call of Get, because the change then only seems to be missing, and the failure is already recorded.
func (v *View) ReportDamage(reason error) {
	if v.shared != nil && !v.getFailed.Load() {
		_ = v.shared.forCheck().Damaged(schema.Key, reason)
	}
}

// DamagedUpTo returns the newest revision that the known damage may affect, or 0 if no data is known to be wrong.
func (v *View) DamagedUpTo() int64 {
	if v.shared == nil {
		return 0
	}
	return v.shared.handle.trust.DamagedUpTo()
}

// CheckBuckets returns an error that matches ErrCorrupt if a bucket other than Key is damaged.
func (v *View) CheckBuckets() error {
	if v.shared == nil {
		return ErrClosed
	}
	return v.shared.forCheck().CheckBuckets()
}

// CompleteCheck checks the file like Verify if OpenSealed has left out pages, and they have not been checked since. It
// does not pause for a defragmentation, because a request may be waiting.
func (b *Backend) CompleteCheck(ctx context.Context) error {
	if !b.trust().PagesUnchecked() {
		return nil
	}
	return b.verify(ctx, false)
}

// Verify checks all pages and all pairs of the file, at the pace of background work. If it finds damage, the error
// matches ErrCorrupt. Otherwise the backend forgets failed reads, and earlier damage to changes: the read may have been
// wrong and not the file, or a compaction may have deleted these changes.
//
// Verify pauses during a defragmentation, which checks the same changes and needs the same disk. It then continues in
// the new file.
func (b *Backend) Verify(ctx context.Context) error { return b.verify(ctx, b.trust().ChecksCopies()) }

func (b *Backend) verify(ctx context.Context, pauseForDefrag bool) error {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return err
	}
	defer done()
	started, state := time.Now(), b.trust()
	check := state.Scrub()
	defer check.Close()
	if err := b.scrub(ctx, check, state, pauseForDefrag); err != nil {
		return err
	}
	if state.Acquit(check) {
		if err := b.RecordDamage(ctx); err != nil {
			return err
		}
	}
	b.cfg.Logger.Info("checked the pages of the database", zap.Duration("took", time.Since(started)))
	return nil
}

// scrub takes a check of the file with the given state to its end.
func (b *Backend) scrub(ctx context.Context, check *trust.Scrubber, of *trust.State, pauseForDefrag bool) error {
	job := b.cfg.Pace.Start(trust.ChunkSizes)
	defer job.Close()
	for {
		if pauseForDefrag {
			if err := b.defrag.awaitEnd(ctx); err != nil {
				return err
			}
		}
		done, err := b.verifyChunk(check, of, job.Size())
		if err != nil {
			return fmt.Errorf("check %s: %w", b.cfg.Path, err)
		}
		if done {
			return nil
		}
		if err := job.Rest(ctx); err != nil {
			return err
		}
	}
}

func (b *Backend) verifyChunk(check *trust.Scrubber, of *trust.State, budget int) (done bool, err error) {
	shared, err := b.pin()
	if err != nil {
		return false, err
	}
	defer shared.unref()
	if shared.handle.trust != of {
		return true, nil // a file from another member was checked when it arrived
	}
	err = check.Chunk(shared.forCheck(), budget)
	return check.Done(), err
}

// blame returns the error of a copy that has failed. If the reason may be damage of the original, it finds out.
func (b *Backend) blame(ctx context.Context, err error) error {
	if b.Damage() == nil && (errors.Is(err, ErrCopyDiffers) || errors.Is(err, ErrCorrupt)) {
		if found := b.verify(ctx, false); errors.Is(found, ErrCorrupt) { // the caller may be a defragmentation
			return found
		}
	}
	return err
}

// markTimeout limits the wait for the commit of a mark, which a full disk would make endless.
const markTimeout = 5 * time.Second

// RecordDamage makes the result of Damage durable. Otherwise, a start after a crash could take damaged data for
// correct.
func (b *Backend) RecordDamage(ctx context.Context) error {
	err := b.pipeline.exclusively(ctx, b.unseal)
	mark, needed := b.trust().Mark()
	if err != nil || !needed || b.Err() != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if _, err := b.Background(ctx, []Op{mark}); err != nil {
		return err
	}
	return b.pipeline.exclusively(ctx, b.unseal)
}

func (c *Config) sealer() trust.Sealer {
	return trust.Sealer{Path: c.Path, NoSync: c.NoSync, LargeBytes: c.largeBytes, SyncDir: c.syncDir}
}

// unseal leaves only the known damage in the seal. No commit may be in progress.
func (b *Backend) unseal() error { return b.cfg.sealer().Unseal(b.state.Load().shared.forCheck()) }

// seal seals the file if its last commit has succeeded. Close calls it after the committer has ended.
func (b *Backend) seal() {
	var err error
	switch failure := b.Err(); {
	case failure == nil:
		err = b.cfg.sealer().Seal(b.state.Load().shared.forCheck(), b.cfg.checkDiskSpace)
	case !errors.Is(failure, ErrAbandoned) && b.Damage() != nil:
		err = b.unseal()
	}
	if err != nil {
		b.cfg.Logger.Warn("could not seal the database, so the next start will read all of it", zap.Error(err))
	}
}

// forCheck returns s in the form that package trust needs.
func (s *sharedTx) forCheck() *trust.Source {
	source := trust.Source{Tx: s.tx, Revisions: s.buckets[schema.Key], File: s.file, Applied: s.index, Sums: s.sums}
	if s.handle != nil {
		source.State = s.handle.trust
	}
	return &source
}

// breakSeal compares a file that was just opened with its seal. s must be its only transaction.
func (s *sharedTx) breakSeal(seal trust.Seal, cfg *Config) error {
	if err := s.learnSums(); err != nil {
		return fmt.Errorf("%s: %w", cfg.Path, err)
	}
	return cfg.sealer().Break(seal, s.forCheck())
}

// learnSums takes the sums of a file that was just opened from its content. s must be its only transaction.
func (s *sharedTx) learnSums() (err error) {
	s.sums, err = trust.SumsOf(s.tx)
	s.handle.lastCommit.Store(&trust.LastCommit{After: s.sums})
	return err
}

// advanceSums notes the sums that the file has once tx has committed a job. s is the state before, and small the result
// of smallOps. tx must not contain the job yet.
func (s *sharedTx) advanceSums(tx *bolt.Tx, j *job, small []Op) {
	var revision int64
	if j.batch != nil && j.batch.sealedRows > 0 {
		revision = int64(j.batch.run.rows().at(j.batch.sealedRows - 1).main)
	}
	ops := slices.Clip(small)
	for _, background := range j.background {
		for _, o := range background.ops {
			if o.Bucket != schema.Key {
				ops = append(ops, o)
			}
		}
	}
	if len(ops) > len(small) {
		ops = dbfile.LastOps(ops)
	}
	s.handle.lastCommit.Store(&trust.LastCommit{ID: tx.ID(), Before: s.sums, After: s.sums.With(tx, ops, revision)})
}
