package mvcc

import (
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// TestHashWithoutBump bumps two stores twice. One of them has no entries for the bumps, like a store of release 0.3.0.
// Its hashes must equal the other's hashes without the bump, with and without live keys.
func TestHashWithoutBump(t *testing.T) {
	has, lost := newFixture(t, Config{}), newFixture(t, Config{})
	both := func(do func(f *fixture)) {
		t.Helper()
		do(has)
		do(lost)
		if has.Revision() < 1000 {
			return
		}
		for _, rev := range []int64{0, has.CompactRevision()} { // the second may return the hash of a compaction
			a, err := has.HashKV(t.Context(), rev)
			must(t, err)
			b, err := lost.HashKV(t.Context(), rev)
			must(t, err)
			if a.WithoutBump != b.Hash || a.Hash == b.Hash || b.WithoutBump != 0 {
				t.Fatalf("at revision %d: %+v with the entry, %+v without it", rev, a, b)
			}
		}
	}
	for _, rev := range []int64{1000, 2000} {
		both(func(f *fixture) { f.put("a", "1") })
		both(func(f *fixture) {
			if f == has {
				f.raise(rev)
			} else {
				f.apply(func(b *backend.Batch) {
					b.Put(schema.Meta, []byte(schema.MetaScheduledCompaction), revision.Start(rev))
				})
			}
			f.reopen()
			<-f.compactor.idle()
		})
		both(func(f *fixture) { must(t, f.compact(f.put("a", "2"))) })
		both(func(f *fixture) { f.write(func(w *WriteTxn) { w.DeleteRange([]byte("a"), nil) }) })
		both(func(f *fixture) { must(t, f.compact(f.Revision())) })
	}
	mustEqual(t, "stored", has.stored(), []string{"2000/0 =", "2002/0t a="})
}
