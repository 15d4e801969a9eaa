package snapshot

import (
	"cmp"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/snapshot/internal/edit"
)

// continueTimes keeps the times of the restored revisions, and adds that of the bump. The database must still have the
// index of its old log.
func (p *RestorePlan) continueTimes(tx *bolt.Tx) error {
	o := &p.options
	kept := min(cmp.Or(o.ToRevision, p.history.Current), p.history.Current)
	entry := times.Entry{Index: uint64(len(p.members)), Term: restoredTerm, Before: kept, After: kept}
	// Members that are restored one by one would disagree on the time. Their first start records one.
	if o.BumpRevision != 0 && !o.BumpAt.IsZero() && len(p.members) == 1 {
		entry.Stamp, entry.After = o.BumpAt.Unix(), p.bumpedRevision(lastUsed(p.history))
	}
	ops, err := times.Restored(edit.Scan(tx), entry)
	if err != nil {
		return err
	}
	return edit.Write(tx, ops)
}
