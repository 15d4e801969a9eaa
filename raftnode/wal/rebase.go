package wal

import (
	"errors"
	"fmt"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
)

// Rebase replaces the log with one that starts at a snapshot: a snapshot record, the entries after it, and a hard state. It deletes all
// older segments and closes the log. After a crash at any point, the log is valid: the new segment continues the old ones until these are
// deleted.
func (w *WAL) Rebase(snap *walpb.Snapshot, ents []*raftpb.Entry, hs *raftpb.HardState) error {
	if err := errors.Join(w.Flush(), w.err); err != nil {
		return err
	}
	if err := w.datasync(); err != nil {
		return err
	}
	if err := w.awaitPlace(); err != nil {
		return err
	}
	head := &encoder{crc: w.enc.crc}
	head.crcRecord()
	head.record(TypeMetadata, w.metadata, nil)
	if err := head.snapshot(snap); err != nil {
		return err
	}
	for _, e := range ents {
		head.entry(e)
	}
	head.state(hs)
	// Recovery looks for a snapshot record in the last segment whose name contains the index of the snapshot or a lower one. So this
	// segment is named after exactly the index of the snapshot.
	next := segment{seq: w.segments[len(w.segments)-1].seq + 1, first: snap.GetIndex()}
	path := filepath.Join(w.dir, next.name())
	if err := vfs.WriteFile(w.fs, path+tempSuffix, path, head.buf); err != nil {
		return fmt.Errorf("wal: rebase: %w", err)
	}
	for _, old := range w.segments {
		// The oldest goes first, so that a crash leaves no gap.
		if err := w.fs.Remove(filepath.Join(w.dir, old.name())); err != nil {
			return fmt.Errorf("wal: rebase: %w", err)
		}
	}
	w.err = ErrClosed // this WAL cannot be used any more, because its open segment was deleted
	w.prep.close()
	return errors.Join(w.file.Close(), w.fs.SyncDir(w.dir))
}
