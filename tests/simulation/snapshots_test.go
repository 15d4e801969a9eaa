package simulation

import (
	"context"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// checkSnapshot saves a snapshot of m, which may fail. If it succeeds, its pages must be intact, and it must have the
// same history as a sound member.
func (r *run) checkSnapshot(ctx context.Context, m, sound *cluster.Member) {
	r.t.Helper()
	var image []byte
	stream, err := m.Client().Snapshot(ctx)
	if err == nil {
		defer stream.Close()
		image, err = io.ReadAll(stream)
	}
	if r.note("save a snapshot of %s: %v", m.Name, err); err != nil {
		return
	}
	path := filepath.Join(r.t.TempDir(), "db")
	r.must(os.WriteFile(path, image[:len(image)-sha256.Size], 0o600))
	if problems, err := backend.Check(r.t.Context(), path); err != nil || len(problems) > 0 {
		r.t.Fatalf("the snapshot of %s is damaged: %v, %v", m.Name, problems, err)
	}
	db, err := backend.Open(backend.Config{Path: path, NoSync: true})
	r.must(err)
	defer db.Close()
	store, err := mvcc.Open(db, mvcc.Config{})
	r.must(err)
	defer store.Close()
	if rev := store.Revision(); rev > store.CompactRevision() {
		h, err := store.HashKV(r.t.Context(), rev)
		r.must(err)
		r.compareHash(state{rev, h.CompactRevision}, hashed{h.Hash, "the snapshot of " + m.Name})
		r.checkHash(sound, rev)
	}
}
