package maintainer

import (
	"context"

	"github.com/upkeep-kv/upkeep/mvcc"
)

// defragHash computes the HashKV in the outcome of a defragmentation. It belongs to one goroutine.
//
// The copy spends much of its time on waiting for the disk, so an idle member hashes the old file meanwhile. This early
// hash counts only if the store has not changed since the defragmentation began. Defrag has then compared each revision
// in the new file with the old one, and with its checksum. If the copy becomes corrupt between that comparison and the
// swap, only a later read detects it.
//
// In all other cases, the member hashes the new file afterward, which also checks the revisions that were copied last.
type defragHash struct {
	store               *mvcc.Store
	revision, compacted int64 // of the store when the defragmentation began

	// These fields describe the early hash. done is nil unless it has started.
	done   chan struct{}
	cancel context.CancelFunc
	early  mvcc.HashKVResult
	err    error
}

// newDefragHash must be called before the defragmentation begins. The caller must call stop.
func newDefragHash(store *mvcc.Store) *defragHash {
	return &defragHash{store: store, revision: store.Revision(), compacted: store.CompactRevision(), cancel: func() {}}
}

func (h *defragHash) storeChanged() bool {
	return h.store.Revision() != h.revision || h.store.CompactRevision() != h.compacted
}

// follow is called after each piece of the defragmentation. It starts the early hash, or cancels a useless one.
func (h *defragHash) follow(ctx context.Context, idle bool) {
	switch {
	case h.storeChanged():
		h.cancel()
	case idle && h.done == nil:
		ctx, h.cancel = context.WithCancel(ctx)
		h.done = make(chan struct{})
		go func() {
			defer close(h.done)
			h.early, h.err = h.store.ReadHashKV(ctx, 0)
		}()
	}
}

// result returns the hash, after the defragmentation has ended.
func (h *defragHash) result(ctx context.Context) (mvcc.HashKVResult, error) {
	if h.done != nil && !h.storeChanged() {
		if <-h.done; h.err == nil {
			return h.early, nil
		}
	}
	h.stop()
	return h.store.ReadHashKV(ctx, 0)
}

// stop cancels the early hash, and waits for its end.
func (h *defragHash) stop() {
	h.cancel()
	if h.done != nil {
		<-h.done
	}
}
