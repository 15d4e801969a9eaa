package backend

import (
	"context"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// The record of damage is in the seal, because a damaged file may be impossible to write. But it is about the data: it
// must survive if any program defragments the file, and must end if an operator puts another database in its place.
// Both give the file new pages and transaction IDs. So the backend also writes a mark into the damaged file, which a
// defragmentation copies, and which no other database has.

// markTimeout limits the wait for the commit of a mark, which a full disk would make endless.
const markTimeout = 5 * time.Second

// RecordDamage makes the result of Damage durable. Otherwise, a start after a crash could take damaged data for
// correct.
func (b *Backend) RecordDamage(ctx context.Context) error {
	err := b.pipeline.exclusively(ctx, b.unseal)
	d := b.content().damage.Load()
	if err != nil || d == nil || d.UpTo == suspicion || b.Err() != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	mark := Op{Bucket: schema.Upkeep, Key: []byte(schema.UpkeepDamageMark), Value: []byte(d.Mark)}
	if _, err := b.Background(ctx, []Op{mark}); err != nil {
		return err
	}
	return b.pipeline.exclusively(ctx, b.unseal)
}

// isMarkedIn reports whether a state of a file has the mark of d.
func (d *damage) isMarkedIn(tx *bolt.Tx) bool {
	own := tx.Bucket(schema.Upkeep.Bytes())
	return own != nil && d.Mark != "" && string(own.Get([]byte(schema.UpkeepDamageMark))) == d.Mark
}

// removeMark removes the mark from a database that has inherited the small buckets of another one.
func removeMark(tx *bolt.Tx) error {
	return writeOp(tx, Op{Bucket: schema.Upkeep, Key: []byte(schema.UpkeepDamageMark), Delete: true})
}

// recordDamage adds the known damage of a file to its seal. shared must be the newest state of the file.
func (s *seal) recordDamage(shared *sharedTx) {
	if s.Damage = shared.handle.content.damage.Load(); s.Damage != nil {
		s.Applied = shared.index
		// A mark that cannot be read counts as none.
		_ = catch(func() error { s.Marked = s.Damage.isMarkedIn(shared.tx); return nil })
	}
}

// accuses reports whether the seal records damage, and tx has the data in which this damage was found.
func (s *seal) accuses(tx *bolt.Tx) bool {
	switch {
	case s.Damage == nil:
		return false
	case s.present == s.State:
		return true
	case s.Marked:
		return s.Damage.isMarkedIn(tx)
	}
	// There is no mark, for example because the member had to stop at once. Commits raise the transaction ID, and a
	// defragmentation keeps the applied index.
	return s.present.Transaction >= s.State.Transaction || appliedIn(tx) == s.Applied
}

func appliedIn(tx *bolt.Tx) uint64 {
	return uint64Of(tx.Bucket(schema.Meta.Bytes()), schema.MetaConsistentIndex)
}
