package maintainer

import (
	"context"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
)

// defragHash computes the HashKV in the outcome of a defragmentation. It belongs to one goroutine.
//
// The copy spends much of its time on waiting for the disk, so an idle member hashes meanwhile. Such a hash may never
// read the new file. It is valid for both files, because Defrag compares all their keys and values, and revisions never
// change. A busy member hashes afterward, because two jobs would only share the time that requests leave.
type defragHash struct {
	store *mvcc.Store

	// These fields describe the early hash. done is nil unless it has started.
	done   chan struct{}
	cancel context.CancelFunc
	early  mvcc.HashKVResult
	err    error
}

// startEarly starts the hash in the background, unless it has already started. The caller must call stop.
func (h *defragHash) startEarly(ctx context.Context) {
	if h.done != nil {
		return
	}
	ctx, h.cancel = context.WithCancel(ctx)
	h.done = make(chan struct{})
	go func() {
		defer close(h.done)
		h.early, h.err = h.store.ReadHashKV(ctx, 0)
	}()
}

// result returns the hash. It does not use an early one after a compaction, because no member could reproduce it.
func (h *defragHash) result(ctx context.Context) (mvcc.HashKVResult, error) {
	if h.done != nil {
		if err := routine.Await(ctx, h.done); err != nil {
			return mvcc.HashKVResult{}, err
		}
		if h.err == nil && h.early.CompactRevision == h.store.CompactRevision() {
			return h.early, nil
		}
	}
	return h.store.ReadHashKV(ctx, 0)
}

// stop cancels the early hash, and waits for its end.
func (h *defragHash) stop() {
	if h.done != nil {
		h.cancel()
		<-h.done
	}
}
