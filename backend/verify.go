package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// comparedPerCopied is the number of bytes that may be compared in a piece for each byte that may be copied. The
// limit for copies is low because they write to the disk. Comparing only reads.
const comparedPerCopied = 2

// verify proves that the copy is correct: first that the structure of its pages is sound, and then
// that it has the same keys and values as the original.
//
// The comparison proceeds in pieces, each in a new transaction, so that it does not pin pages for
// long. Before a piece is compared, the copy catches up with that transaction, so the two must be
// equal byte for byte. Their hashes are therefore equal too. The original is checked for damage along the way.
func (c *copier) verify() error {
	// The copy cannot catch up during this check.
	if err := c.debt.Excuse(c.verifyStructure); err != nil {
		return err
	}
	// Otherwise, the first piece would copy the writes of all this time, and pin the pages of the database meanwhile.
	if err := c.copyAndCatchUp("", ""); err != nil {
		return err
	}
	// The copy takes over changes, but no pages. So a damaged page matters only if it alters or hides a change, which
	// the checksums show. The pages are checked only if some checksums are missing.
	v := verifier{copier: c, check: fileCheck{pagesDone: c.b.content().expectation()(nil).Complete()}}
	defer v.aheadInSource.Close()
	defer v.aheadInCopy.Close()
	defer v.check.close()
	for done := false; !done; {
		var err error
		if done, err = v.piece(); err != nil {
			return err
		}
		all := max(c.copied, v.compared)
		c.report("verify", v.compared, all)
		c.job.Progress(copyPart + (1-copyPart)*float64(v.compared)/float64(max(all, 1)))
		if err := c.job.Rest(c.ctx); err != nil {
			return err
		}
	}
	return nil
}

// verifyStructure checks the pages of the copy as they are in the file, not as bbolt has them in
// memory. Nothing writes to the copy meanwhile.
func (c *copier) verifyStructure() error {
	w, err := boltfile.NewWalker(c.file, 1)
	if err != nil {
		return err
	}
	for more := true; more && err == nil; {
		more = w.Step(boltfile.WalkPages)
		done, total := w.Progress()
		c.report("verify structure", done, total)
		err = c.job.Rest(c.ctx)
	}
	if unmapErr := w.Close(); err == nil {
		err = unmapErr
	}
	if err == nil && len(w.Problems()) > 0 {
		err = fmt.Errorf("%w: %s", ErrCopyDiffers, w.Problems()[0])
	}
	return err
}

// verifier compares the copy with the original. Its fields say how far the comparison has come.
type verifier struct {
	*copier
	comparedBuckets int    // number of buckets whose comparison is complete; see bucketAt
	last            []byte // last key compared in this bucket
	compared        int64  // bytes of keys and values

	aheadInSource, aheadInCopy Prefetcher
	check                      fileCheck // of the original
}

func (v *verifier) piece() (done bool, err error) {
	source, err := v.cut(false)
	if err != nil {
		return false, err
	}
	defer source.unref()
	before := v.copied
	if err := v.catchUpWith(source); err != nil {
		return false, err
	}
	// However fast the database grows, the comparison must come closer to its end.
	budget := comparedPerCopied * (v.job.Size() + int(v.copied-before))
	err = v.catch(func() error {
		return v.newDB.View(func(tx *bolt.Tx) (err error) {
			done, err = v.compare(source, tx, budget)
			return err
		})
	})
	// The check follows the comparison closely, so that the pages are still in memory.
	for err == nil && !v.b.cfg.NoChecksums && !v.check.done && (done || v.checkIsBehind()) {
		err = v.check.piece(source, source.expectation(), budget/4)
	}
	return done, err
}

// checkIsBehind reports whether changes have been compared, but not checked.
func (v *verifier) checkIsBehind() bool {
	return v.comparedBuckets == len(v.buckets) && bytes.Compare(v.check.last, v.last) < 0
}

// catch calls use, which reads both files. A damaged page in either of them must not end the process.
func (c *copier) catch(use func() error) error {
	err := catch(use)
	if errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("%w: %v", ErrCopyDiffers, err)
	}
	return err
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

func (v *verifier) compare(source *sharedTx, target *bolt.Tx, budget int) (done bool, err error) {
	warm, warmCopy := source.warmer(true), newWarmer(target, v.file, true)
	for {
		name := v.bucketAt(v.comparedBuckets)
		from, to := source.tx.Bucket([]byte(name)), target.Bucket([]byte(name))
		if to == nil {
			return false, fmt.Errorf("%w: bucket %q is missing", ErrCopyDiffers, name)
		}
		if name == schema.Key.Name() { // the last bucket
			warm.prefetching(&v.aheadInSource, from)
			warmCopy.prefetching(&v.aheadInCopy, to)
		}
		a, b := from.Cursor(), to.Cursor()
		k, val := seekAfter(a, v.last)
		k2, val2 := seekAfter(b, v.last)
		for ; k != nil && k2 != nil; k, val = a.Next() {
			if budget <= 0 {
				return false, nil
			}
			warm.pass(k, val)
			warmCopy.pass(k2, val2)
			if !bytes.Equal(k, k2) || !bytes.Equal(val, val2) {
				return false, fmt.Errorf("%w: bucket %q at key %x", ErrCopyDiffers, name, k)
			}
			v.last = append(v.last[:0], k...)
			budget -= len(k) + len(val) + keyOverhead
			v.compared += int64(len(k) + len(val))
			k2, val2 = b.Next()
		}
		if k != nil || k2 != nil {
			return false, fmt.Errorf("%w: the number of keys in bucket %q differs", ErrCopyDiffers, name)
		}
		if v.comparedBuckets == len(v.buckets) {
			return true, nil
		}
		v.comparedBuckets++
		v.last = nil
	}
}
