package boot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/cluster/integrity"
)

// A member whose disk has no room to continue gives up its database, and copies that of another member; see
// maintenance.WayBack for the conditions. The names of the files are the only record of the progress, because a note
// would need space. A crash at any step leaves one of these states, from which the next start continues:
//
//	db       db.given-up   step that leads to it
//	───────  ────────────  ─────────────────────────────────────────────────────────────────────────
//	old      none          the member runs, and is stuck
//	none     old           CloseAndGiveUp. TakeBack can still undo this
//	none     empty         rebuild.makeRoom, once another member has answered that can give a copy
//	copy     empty         rebuild.install, which may first record the copy in the WAL
//	copy     none          the start
//
// Without a database, the member does not start its raft node, so it neither votes nor acknowledges entries.

// givenUp returns the path of a database that was given up.
func (d Dir) givenUp() string { return d.DB + ".given-up" }

// HasGivenUp reports whether the member has given up its database, and has no other one yet.
func (d Dir) HasGivenUp() bool {
	_, marked := os.Lstat(d.givenUp())
	_, err := os.Lstat(d.DB)
	return marked == nil && errors.Is(err, fs.ErrNotExist)
}

// CheckFreesSpace returns an error unless the space of the database would return to the disk if it were given up.
func (d Dir) CheckFreesSpace() error {
	info, err := os.Lstat(d.DB)
	if err == nil && (!info.Mode().IsRegular() || vfs.HasOtherNames(info)) {
		return fmt.Errorf("%s is a link or has one, so its space would stay in use", d.DB)
	}
	return err
}

// CloseAndGiveUp is like Close for an abandoned database, and also gives it up. It keeps a database that has come
// beyond held, the index that a quorum of the others is known to have applied.
func (b *Boot) CloseAndGiveUp(held uint64) error {
	index, _ := b.backend.Durable()
	if index > held || b.InPlace() != nil {
		b.Logger.Info("kept the database, because it has changed since the decision to give it up")
		return b.Close()
	}
	_ = b.backend.Close() // always an error, because it was abandoned
	b.backend = nil
	err := vfs.RenameDurably(b.Disk.Files(), b.dir.DB, b.dir.givenUp())
	if err != nil {
		b.Logger.Warn("could not give up the database", zap.Error(err))
	} else {
		b.Logger.Warn("gave up the database", zap.Uint64("applied-index", index), zap.Uint64("quorum-has-index", held))
	}
	return errors.Join(err, b.Close())
}

// TakeBack makes a database that was given up the member's own again, for a start that cannot count on the others.
// It returns an error unless the member then has a database, or a copy that the start installs.
func (d Dir) TakeBack(files vfs.FS) error {
	if !d.hasEmptiedGivenUp() {
		return vfs.RenameDurably(files, d.givenUp(), d.DB)
	}
	log, err := wal.Load(files, d.WAL)
	if err != nil || d.hasRecordedCopy(log) {
		return err
	}
	return errors.New("this member has given up its database, because its disk was full, and has no other one " +
		"yet: force the new cluster on another member, or restore a backup")
}

func (d Dir) hasEmptiedGivenUp() bool {
	info, err := os.Lstat(d.givenUp())
	return err == nil && info.Size() == 0
}

// removeGivenUp ends the return. Call it only after CheckDirectory has found another source of the state.
func (d Dir) removeGivenUp() error { return os.RemoveAll(d.givenUp()) }

// hasRecordedCopy reports whether the WAL continues from a received database, which a start installs.
func (d Dir) hasRecordedCopy(log *wal.Recovered) bool {
	_, err := os.Stat(d.transferred(log.Snapshot.GetIndex()))
	return err == nil
}

// sourcesWithRoom is like sources, and also makes room for the copy. The old database stays until there is a source,
// because the others may have come to differ since it was given up. Afterwards the room is checked first, so that they
// do not compute hashes all the time while this member waits for space.
func (r *rebuild) sourcesWithRoom(ctx context.Context) ([]integrity.Participant, error) {
	if r.dir.hasEmptiedGivenUp() {
		if err := r.makeRoom(ctx); err != nil {
			return nil, err
		}
		return r.sources(ctx)
	}
	sources, err := r.sources(ctx)
	if err != nil {
		return nil, err
	}
	return sources, r.makeRoom(ctx)
}

// makeRoom frees the space of the database that was given up, if another member has a sound state from which the WAL
// can continue. It returns an error unless the file of such a member fits then.
func (r *rebuild) makeRoom(ctx context.Context) error {
	smallest := int64(reserve.Unknown)
	for _, m := range r.peers {
		if f := r.figuresOf(ctx, m); f.File > 0 && f.Damage == "" && !f.Corrupt && f.Applied >= r.leastIndex() {
			smallest = min(smallest, f.File)
		}
	}
	if smallest == reserve.Unknown {
		return fmt.Errorf("no member that answers has applied the log up to index %d", r.leastIndex())
	}
	if err := r.dir.emptyGivenUp(r.disk.Files()); err != nil {
		return err
	}
	free := reserve.Measured(r.disk.Free(r.dir.Snap))
	r.reportReturn(free, smallest+reserve.Last)
	if lacks := smallest + reserve.Last - free; lacks > 0 {
		return fmt.Errorf("the disk of %s lacks %d bytes for the copy; free space there", r.dir.Snap, lacks)
	}
	return nil
}

// reportReturn sets the figures with which this member answers its peers. They count it as down, as at any other start.
func (r *rebuild) reportReturn(free, needed int64) {
	r.figures.Store(&schedulepb.Figures{
		Member: r.id, Name: r.cfg.Name, Unhealthy: health.NoAnswer, DiskFree: free,
		DiskNeeds: &schedulepb.DiskNeeds{Others: int64(len(r.peers))},
		FullDisk: &schedulepb.FullDisk{
			Path: r.dir.Snap, Free: free, Needed: needed, ForState: true, MayGiveUp: true, GivenUp: true,
		},
	})
}

// emptyGivenUp frees the space of the database that was given up, of the files that describe it, and of copies that the
// WAL has not recorded.
func (d Dir) emptyGivenUp(files vfs.FS) error {
	if err := errors.Join(d.removeTransfers(), os.RemoveAll(d.IndexCheckpoint()), backend.RemoveSeal(d.DB)); err != nil {
		return err
	}
	info, err := os.Lstat(d.givenUp())
	if err != nil || info.Size() == 0 {
		return err
	}
	// A new file leaves the old one intact for a program that is copying it. But a full disk may refuse even that.
	empty := filepath.Join(d.Snap, "tmp-given-up")
	err = vfs.WriteDurably(files, empty, d.givenUp(), func(io.Writer) error { return nil })
	if !vfs.IsFull(err) || vfs.HasOtherNames(info) {
		return err
	}
	f, err := files.OpenFile(d.givenUp(), os.O_RDWR|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close()) // a journaling file system frees the space only with the sync
}
