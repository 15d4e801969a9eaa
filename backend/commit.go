package backend

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// maxGrowthBytes is the largest result of growthBytes. It is the default of bbolt's DB.AllocSize.
const maxGrowthBytes = 16 << 20

// write commits a job, and measures the processor time if it has background operations.
func (b *Backend) write(j *job) (err error) {
	write := func() error { return catch(func() error { return b.writeNow(j) }) }
	if len(j.background) == 0 {
		err = write()
	} else {
		j.worked, err = pace.Worked(write)
	}
	if errors.Is(err, ErrCorrupt) {
		b.content().note(err, everything)
	}
	return err
}

// writeNow commits a job in one transaction: the revisions of the batch in ascending order, the
// operations on other buckets in key order, the background operations, and the applied index and
// term. On success, b.next is a sharedTx that contains these changes.
func (b *Backend) writeNow(j *job) (err error) {
	started := time.Now()
	if b.cfg.BeforeCommit != nil {
		if err := b.cfg.BeforeCommit(); err != nil {
			return err
		}
	}
	if err := b.lastFailure.check(&b.cfg); err != nil {
		return err
	}
	tx, err := beginTx(b.current.db, true)
	if err != nil {
		return err
	}
	b.current.db.AllocSize = growthBytes(tx.Size())
	committed := false
	defer func() {
		if !committed {
			_ = tx.Rollback() // if Commit has failed, this returns ErrTxClosed, which does not matter
		}
	}()
	last := b.state.Load().shared
	if tx.ID() <= last.tx.ID() {
		return errOldState
	}
	if err := b.cutPieces(tx, j); err != nil {
		return err
	}
	small := smallOps(j)
	growth := stateGrowth(tx, small)
	b.current.lastCommit.Store(&lastCommit{tx.ID(), last.written, last.written.with(tx, j, small)})
	if err := writeJob(tx, j, small); err != nil {
		return err
	}
	id := tx.ID()
	err = recognizeFull(b.cfg.commit(tx))
	if err == nil || !j.hasPiece() { // otherwise, the next attempt is without the piece, and need not wait
		b.lastFailure.ended(&b.cfg, tx, started, err)
	}
	if err != nil {
		return b.afterFailedCommit(id, err)
	}
	committed = true
	b.sizes.state.Add(growth)
	if b.next, err = newSharedTx(b.current); err != nil {
		return err
	}
	b.journals.each(func(jr *journal) { jr.record(small, j, b.next.version()) })
	b.account(tx, j, started)
	return nil
}

// afterFailedCommit returns the error of a failed commit. It makes the error permanent if bbolt now
// reads the failed transaction as the newest state of the file. This happens if the meta page was
// written but could not be synced.
//
// bbolt would continue from that state and reuse pages that only the previous state needs. But readers
// still use the previous state, and a crash may bring it back. Therefore no further commit is allowed.
func (b *Backend) afterFailedCommit(id int, err error) error {
	newest := id
	tx, viewErr := beginTx(b.current.db, false)
	if viewErr == nil {
		newest = tx.ID()
		viewErr = tx.Rollback()
	}
	if newest < id {
		return err
	}
	return errors.Join(fmt.Errorf("%w: %w", errInDoubt, err), viewErr)
}

// growthBytes returns the value of DB.AllocSize for a file of the given size: how far bbolt extends
// the file beyond its current need. Without a reserve, the file would have to be extended and
// synced at every commit. The reserve is an eighth of the file, so that a small file stays small.
func growthBytes(size int64) int {
	return int(min(max(size/8, 256<<10), maxGrowthBytes))
}

// smallOps returns the operations of a job's batch on all buckets except Key, including those that
// store the new applied index and term. They are sorted by bucket and key. If a key was changed
// several times, only the last operation remains.
func smallOps(j *job) []Op {
	if j.batch == nil {
		return nil
	}
	ops := slices.Clone(j.batch.ops[:j.batch.sealedOps])
	if j.batch.index != 0 {
		ops = append(ops,
			Op{Bucket: schema.Meta, Key: []byte(schema.MetaConsistentIndex), Value: schema.Uint64(j.batch.index)},
			Op{Bucket: schema.Meta, Key: []byte(schema.MetaTerm), Value: schema.Uint64(j.batch.term)})
	}
	return lastOps(ops)
}

// lastOps sorts operations in place by bucket and key, and keeps only the last one for each key.
func lastOps(ops []Op) []Op {
	slices.SortStableFunc(ops, compareOps)
	last := ops[:0]
	for i, o := range ops {
		if i+1 == len(ops) || compareOps(o, ops[i+1]) != 0 {
			last = append(last, o)
		}
	}
	return last
}

func compareOps(a, b Op) int {
	if c := cmp.Compare(a.Bucket, b.Bucket); c != 0 {
		return c
	}
	return slices.Compare(a.Key, b.Key)
}

func writeJob(tx *bolt.Tx, j *job, small []Op) error {
	keys := tx.Bucket(schema.Key.Bytes())
	keys.FillPercent = boltfile.KeyFill
	if j.batch != nil {
		run := j.batch.run.rows()
		for i := range j.batch.sealedRows {
			if err := keys.Put(run.at(i).key, run.at(i).value); err != nil {
				return fmt.Errorf("%w: revision %x: %v", ErrCorrupt, run.at(i).key, err)
			}
		}
	}
	for _, o := range small {
		if err := writeOp(tx, o); err != nil {
			return err
		}
	}
	return writeBackground(tx, j.background, keys.Cursor())
}

func writeBackground(tx *bolt.Tx, writes []*backgroundWrite, revisions *bolt.Cursor) error {
	for _, w := range writes {
		for _, o := range w.ops {
			if o.deletesRevision() {
				continue
			}
			if err := writeOp(tx, o); err != nil {
				return err
			}
		}
		if err := deleteRevisions(revisions, w.ops); err != nil {
			return err
		}
	}
	return nil
}

func (o Op) deletesRevision() bool { return o.Bucket == schema.Key && o.Delete }

// deleteRevisions performs the deletions of revisions in ops. Compactions delete many neighboring
// revisions, and moving the cursor to a neighbor is cheaper than a search. The cursor moves
// backwards, because after a deletion a bbolt cursor can only find the previous key.
func deleteRevisions(revisions *bolt.Cursor, ops []Op) error {
	var at []byte // key at the cursor, nil if there is none
	for _, o := range slices.Backward(ops) {
		if !o.deletesRevision() {
			continue
		}
		if !bytes.Equal(at, o.Key) {
			at, _ = revisions.Seek(o.Key)
		}
		if bytes.Equal(at, o.Key) {
			if err := revisions.Delete(); err != nil {
				return err
			}
			at, _ = revisions.Prev()
		}
	}
	return nil
}

// writeOp applies one operation. The only possible errors are those that bbolt returns for invalid
// keys and values, so a retry cannot succeed.
func writeOp(tx *bolt.Tx, o Op) error {
	bucket := tx.Bucket(o.Bucket.Bytes())
	if bucket == nil {
		if o.Delete {
			return nil
		}
		var err error
		if bucket, err = tx.CreateBucketIfNotExists(o.Bucket.Bytes()); err != nil {
			return err
		}
	}
	var err error
	if o.Delete {
		err = bucket.Delete(o.Key)
	} else {
		err = bucket.Put(o.Key, o.Value)
	}
	if err != nil {
		return fmt.Errorf("%w: bucket %s, key %q: %v", ErrCorrupt, o.Bucket.Name(), o.Key, err)
	}
	return nil
}

func (b *Backend) account(tx *bolt.Tx, j *job, started time.Time) {
	stats := tx.Stats()
	now := accountsOf(b.next)
	// The transaction has changed the number of reachable pages by the pages that it allocated, minus
	// those that it freed.
	freed := b.accounts.reachable + stats.GetPageCount() - now.reachable
	b.accounts = now
	b.sizes.set(b.next, now, freed)
	b.info = CommitInfo{
		Applied: b.next.index, Duration: time.Since(started),
		Write: stats.GetWriteTime(), Rebalance: stats.GetRebalanceTime(), Spill: stats.GetSpillTime(),
	}
	if j.batch != nil {
		b.info.Ops, b.info.Bytes = j.batch.sealedCount(), int(j.batch.sealedSize)
	}
	for _, w := range j.background {
		b.info.Ops += len(w.ops)
		for _, o := range w.ops {
			b.info.Bytes += o.bytes()
		}
	}
}
