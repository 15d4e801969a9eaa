package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// stagedChunk is the number of bytes of a staged file that are sent at a time.
const stagedChunk = 256 << 10

// saveSafety saves a snapshot of the current state on this member. It can be used to undo the restore.
func (r *Restorer) saveSafety(ctx context.Context, o Options) (string, error) {
	report := o.Report
	report("safety snapshot", 0, 0)
	dir := r.SafetyDir
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return "", err
	}
	if err := removeUnfinished(dir); err != nil {
		return "", err
	}
	needed := reserve.RestoreFiles * r.Backend.Sizes().File
	if free := reserve.Measured(r.FreeBytes(dir)); free < needed {
		return "", refuse("the disk of %s has %d free bytes, but the safety snapshot, the staged snapshot and the new database need about %d",
			dir, free, needed)
	}
	take := r.Backend.Snapshot
	if o.Snapshot != "" && r.Backend.Damage() != nil { // the restore may be the repair
		take = r.Backend.UncheckedSnapshot
	}
	image, err := take(ctx)
	if err != nil {
		return "", refuse("the safety snapshot could not be saved: %s", err)
	}
	defer image.Close()
	path := filepath.Join(dir, fmt.Sprintf("before-restore-%s-revision-%d.db", time.Now().UTC().Format("20060102T150405Z"), r.Store.Revision()))
	if _, err = snapshot.SaveImage(ctx, image, path, snapshot.SaveOptions{
		Progress: func(done, total int64) { report("safety snapshot", done, total) },
	}); err != nil {
		return "", refuse("the safety snapshot could not be saved: %s", err)
	}
	return path, nil
}

var unfinishedSafety = lazyregexp.New(`^before-restore-[0-9]{8}T[0-9]{6}Z-revision-[0-9]+\.db\.part$`)

// removeUnfinished removes the safety snapshots that a killed process has left unfinished.
func removeUnfinished(dir string) error {
	unfinished, err := vfs.Find(dir, "before-restore-*.part")
	for _, file := range unfinished {
		if unfinishedSafety.MatchString(filepath.Base(file)) {
			err = errors.Join(err, os.Remove(file))
		}
	}
	return err
}

// prepare creates the new database for all members, and stages it on this member.
func (r *Restorer) prepare(ctx context.Context, source string, rev int64) (snapshot.Online, error) {
	work := filepath.Join(r.SnapDir, "tmp-restore.db")
	if err := os.Remove(work); err != nil && !errors.Is(err, os.ErrNotExist) {
		return snapshot.Online{}, err
	}
	prepared, err := snapshot.PrepareOnline(ctx, source, work, rev)
	if err != nil {
		return prepared, refuse("%s", err)
	}
	// This file becomes the database. If its owner cannot be changed, the start has already said so.
	_ = vfs.KeepOwner(filepath.Dir(r.SafetyDir), "")
	if err = r.Images.Stage(work, prepared.SHA256); err != nil {
		os.Remove(work)
	}
	return prepared, err
}

// stagedFile is a staged database that is being sent to another member.
type stagedFile struct {
	*os.File
	ctx  context.Context
	sent func(bytes int64)
}

func (f stagedFile) WriteTo(w io.Writer) (int64, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	sent := int64(0)
	return io.CopyBuffer(w, readerFunc(func(p []byte) (int, error) {
		if f.ctx.Err() != nil {
			return 0, context.Cause(f.ctx)
		}
		n, err := f.Read(p)
		sent += int64(n)
		f.sent(sent)
		return n, err
	}), make([]byte, stagedChunk))
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// stageEverywhere sends the file to all other members, one after the other. It returns once all members have the file on their disks.
func (r *Restorer) stageEverywhere(ctx context.Context, members []uint64, prepared snapshot.Online, report pace.ProgressFunc) error {
	for _, id := range members {
		if id == r.MemberID {
			continue
		}
		m, _ := r.Cluster.Member(id)
		phase := "stage on " + cmp.Or(m.Name, identity.Hex(id))
		report(phase, 0, prepared.Size)
		file, err := os.Open(r.Images.Staged(prepared.SHA256))
		if err != nil {
			return err
		}
		err = r.Transport.SendImage(ctx, id, peers.StagedImage(prepared.SHA256), raftnode.Snapshot{
			Index: r.Node.AppliedIndex(), Term: r.Node.Term(), ConfState: r.Cluster.ConfState(), Size: prepared.Size,
			Image: stagedFile{file, ctx, func(sent int64) { report(phase, sent, prepared.Size) }},
		})
		if err != nil {
			return refuse("cannot send the snapshot to member %s: %s", cmp.Or(m.Name, identity.Hex(id)), err)
		}
	}
	return nil
}

// giveUpStaged removes the staged file from all members. A member that does not answer removes it after peers.StagedFor.
func (r *Restorer) giveUpStaged(members []uint64, sum string) {
	image := peers.StagedImage(sum)
	if err := r.Images.DropImage(image); err != nil {
		r.Logger.Warn("cannot remove the staged file of a failed restore", zap.Error(err))
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.RequestTimeout)
	defer cancel()
	for _, id := range members {
		conn, err := r.Transport.Conn(id)
		if id == r.MemberID || err != nil {
			continue
		}
		if _, err := peerpb.NewPeerClient(conn).DropImage(ctx, &peerpb.ImageRequest{Hello: r.Transport.Hello(id), Image: image}); err != nil {
			r.Logger.Warn("cannot remove the staged file of a failed restore from a member", zap.String("remote-peer-id", identity.Hex(id)), zap.Error(err))
		}
	}
}
