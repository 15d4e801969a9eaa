package contract

// Deletion is the progress of running compactions. Revisions alone do not show it, because one revision may have the
// tombstones of millions of keys. The size of the history alone does not either, because clients may add to it.
type Deletion struct {
	Revisions int64 // see schedulepb.Job.Done
	History   int64 // see schedulepb.Account.History
}

// AdvancedSince reports whether a compaction has made progress since an earlier observation.
func (d Deletion) AdvancedSince(before Deletion) bool {
	return d.Revisions != before.Revisions || d.History < before.History
}
