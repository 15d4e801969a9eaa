package trust

import (
	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// The record of damage is in the seal, because a damaged file may be impossible to write. But it is about the data: it
// must survive if any program defragments the file, and must end if an operator puts another database in its place.
// Both give the file new pages and transaction IDs. So the backend also writes a mark into the damaged file, which a
// defragmentation copies, and which no other database has.

// Mark returns the operation that marks the file as damaged. It is not needed unless data is known to be wrong.
func (s *State) Mark() (mark dbfile.Op, needed bool) {
	d := s.damage.Load()
	if d == nil || d.UpTo == suspicion {
		return mark, false
	}
	return dbfile.Op{Bucket: schema.Upkeep, Key: []byte(schema.UpkeepDamageMark), Value: []byte(d.Mark)}, true
}

// isMarkedIn reports whether a state of a file has the mark of d.
func (d *damage) isMarkedIn(tx *bolt.Tx) bool {
	own := tx.Bucket(schema.Upkeep.Bytes())
	return own != nil && d.Mark != "" && string(own.Get([]byte(schema.UpkeepDamageMark))) == d.Mark
}

// RemoveMark removes the mark from a database that has inherited the small buckets of another one.
func RemoveMark(tx *bolt.Tx) error {
	return dbfile.Write(tx, dbfile.Op{Bucket: schema.Upkeep, Key: []byte(schema.UpkeepDamageMark), Delete: true})
}

// recordDamage adds the known damage of a file to its seal. source must be the newest state of the file.
func (s *Seal) recordDamage(source *Source) {
	if s.Damage = source.State.damage.Load(); s.Damage != nil {
		s.Applied = source.Applied
		// A mark that cannot be read counts as none.
		_ = dbfile.Catch(func() error { s.Marked = s.Damage.isMarkedIn(source.Tx); return nil })
	}
}

// accuses reports whether the seal records damage, and tx has the data in which this damage was found.
func (s *Seal) accuses(tx *bolt.Tx) bool {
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
	index, _ := dbfile.Applied(tx)
	return index
}
