// The tests are in a package of their own, because most of them damage a file and then open it with package backend.

package boltfile_test

import (
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func revKey(main int) []byte { return schema.AppendRevision(nil, uint64(main), 0, false) }

// put applies an entry that writes the given revision.
func put(b *backend.Backend, main int, value string) {
	e := b.Begin()
	e.Append(revKey(main), []byte(value))
	e.Commit(uint64(main), 1)
}
