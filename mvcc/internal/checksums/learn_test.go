package checksums

import (
	"testing"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// A reader pins the file, a compaction deletes a change, and Learn ends without it. Only then does the reader take its
// cursor.
func TestLearnDuringCompaction(t *testing.T) {
	table, deleted := New(3, -1), revision.Revision{Main: 2}
	table.BeginCompaction(3, func() func(revision.Revision) bool {
		return func(rev revision.Revision) bool { return rev == deleted }
	})
	if err := table.Learn(func(func(Entry)) (bool, error) { return true, nil }); err != nil {
		t.Fatal(err)
	}
	cursor := table.Cursor()
	if err := cursor.Next(revision.AppendKey(nil, deleted, false), []byte("pair")); err != nil {
		t.Error(err)
	}
}
