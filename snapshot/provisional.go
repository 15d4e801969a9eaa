package snapshot

import (
	"encoding/json"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// Provisional is a note that a restore leaves for members which must raise their revision before they serve clients;
// see revision.Provisional. It is stored as JSON under schema.UpkeepProvisional.
type Provisional struct {
	// Revision is the revision of the restored store. The note has no effect once the compacted revision is another.
	Revision int64 `json:"revision"`
	// Used is RestoreOptions.Used.
	Used int64 `json:"used,omitempty"`
}

// ReadProvisional returns the note in a database, or the zero value if it has none.
func ReadProvisional(scan revision.Scan) (note Provisional, err error) {
	start, end := schema.KeyRange(schema.UpkeepProvisional)
	err = scan(schema.Upkeep, start, end, func(_, v []byte) error { return json.Unmarshal(v, &note) })
	return note, err
}

// isProvisional reports whether the revision should follow from the clock, but cannot, because several members must
// agree on it.
func (p *RestorePlan) isProvisional() bool {
	return p.options.BumpRevision == DefaultBump && !p.options.BumpAt.IsZero() && len(p.members) > 1
}

// noteProvisional stores Provisional, or deletes the note of an earlier restore.
func (p *RestorePlan) noteProvisional(tx *bolt.Tx) error {
	key := []byte(schema.UpkeepProvisional)
	if !p.isProvisional() {
		if own := bucketOf(tx, schema.Upkeep); own != nil {
			return own.Delete(key)
		}
		return nil
	}
	rev := p.bumpedRevision(lastUsed(p.history))
	note, err := json.Marshal(Provisional{Revision: rev, Used: p.options.Used})
	if err != nil {
		return err
	}
	own, err := tx.CreateBucketIfNotExists(schema.Upkeep.Bytes())
	if err != nil {
		return err
	}
	return own.Put(key, note)
}
