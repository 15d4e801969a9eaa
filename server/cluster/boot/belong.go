package boot

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// A member must not apply a log to a database with another history. This can happen if the log has its own directory, --wal-dir, and only
// one of the two was restored, replaced or copied. The IDs of the member and of the cluster do not show it, because a restored member has the
// same IDs as before. So the checks in this file compare everything that the log and the database have in common:
//
//	applied index and term   the log has an entry with this index and this term
//	ID of the log            the log has the ID that is stored next to the database
//	revision                 the entries up to the applied index can have led to the revision of the database
//
// Only logs that Upkeep has created have an ID. The revision can be checked only while the log has its first entry.

// errOtherHistory is the reason if the log and the database have different histories.
var errOtherHistory = errors.New("they do not belong together")

// checkBelong returns an error if the log does not have the entry that the database has applied last.
func (b *Boot) checkBelong(recovered *wal.Recovered, applied, term uint64) error {
	if last := endOf(recovered).Index; applied > last {
		return errShortLog{fmt.Errorf("the database %s is applied up to index %d, but its log %s ends at %d: "+
			"they do not belong together, or the log has lost its end; restore a snapshot or remove and re-add "+
			"the member. %s", b.dir.DB, applied, b.dir.WAL, last, b.dir.Salvage())}
	}
	if logged := termAt(recovered, applied); term != 0 && logged != 0 && logged != term {
		return &DamagedError{fmt.Errorf("the database %s is applied up to index %d of term %d, but that entry "+
			"of its log %s is of term %d: %w", b.dir.DB, applied, term, b.dir.WAL, logged, errOtherHistory)}
	}
	return nil
}

// checkLogID returns an error if the database belongs to another log.
//
// An earlier release may have created the log, after this one had stored the ID of the previous log. It does so only when it readmits the
// member under a new ID.
func (b *Boot) checkLogID(recovered *wal.Recovered) error {
	id, member, err := wal.ReadID(b.Disk.Files(), b.dir.Snap)
	if err != nil {
		return dirError("--data-dir", b.dir.Root, err)
	}
	found := recovered.Metadata.GetLogID()
	if found == 0 && member != recovered.Metadata.GetNodeID() {
		return nil
	}
	if id != 0 && id != found {
		return fmt.Errorf("the database %s belongs to log %s, and %s is log %s: %w; %s. If you are sure that they do, remove %s",
			b.dir.DB, identity.Hex(id), b.dir.WAL, identity.Hex(found), errOtherHistory, b.remedyOtherLog(), filepath.Join(b.dir.Snap, wal.IDFile))
	}
	return nil
}

// hasLogID reports whether the ID that is stored next to the database is that of the log.
func (b *Boot) hasLogID(recovered *wal.Recovered) bool {
	id, _, err := wal.ReadID(b.Disk.Files(), b.dir.Snap)
	return err == nil && id != 0 && id == recovered.Metadata.GetLogID()
}

// keepLogID stores the ID of the log next to the database, if it is not there yet. etcd, and earlier releases of Upkeep, do not store it.
func (b *Boot) keepLogID(recovered *wal.Recovered) error {
	if recovered.Metadata.GetLogID() == 0 || b.hasLogID(recovered) {
		return nil
	}
	return wal.SaveID(b.Disk.Files(), b.dir.Snap, recovered.Metadata)
}

// checkRevision returns an error if the database has a higher revision than the entries that it has applied can have led to. Its data are
// then from a snapshot, or from another cluster.
func (b *Boot) checkRevision(file *backend.File, recovered *wal.Recovered, applied uint64) error {
	if recovered.Snapshot.GetIndex() > 0 {
		return nil // the log lacks its first entries, or was created together with a restored database
	}
	highest := int64(1) // each command adds at most one revision
	for _, e := range recovered.Entries[:applied] {
		switch {
		case raftnode.ChangesMembership(e), len(e.GetData()) == 0:
		case raftnode.IsPlain(e):
			highest++
		case restoreIn(e) != nil:
			return nil // an online restore can lead to any revision
		default:
			commands, _ := raftnode.Commands(e) // an entry that cannot be decoded was not applied; checkReplay refuses it
			highest += int64(len(commands))
		}
	}
	bounds, err := revision.ReadBounds(file.Scan)
	if err != nil {
		return b.dir.Unusable(err)
	}
	if bounds.Current > highest {
		return fmt.Errorf("the database %s is at revision %d, but the entries of the log %s up to its applied index %d lead to revision %d "+
			"at most: %w; %s", b.dir.DB, bounds.Current, b.dir.WAL, applied, highest, errOtherHistory, b.remedyOtherLog())
	}
	return nil
}

// remedyOtherLog returns the advice for a log that does not belong to the database.
func (b *Boot) remedyOtherLog() string {
	if b.dir.WAL == b.dir.defaultWAL() {
		return "find the files that belong together, or restore a snapshot into a new directory"
	}
	return "if the database was restored from a snapshot, move the old log away, and restore the snapshot again with --wal-dir; " +
		"otherwise, find the files that belong together"
}
