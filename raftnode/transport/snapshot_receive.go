package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

const (
	partSuffix = ".snap.db.part"
	// syncEveryBytes is the amount of data written between two syncs. It keeps the last sync short, and other syncs on
	// the disk do not wait for much data. But it must be well above the megabyte that the leader's log gains with each
	// sync. Otherwise, on a busy disk, the member would miss as much during the transfer as it receives.
	syncEveryBytes = 8 << 20
	// resumableFor is how long the incomplete file of a transfer is kept after its stream has ended. It is much longer than resumeWindow,
	// because a sender may have to read the image up to the offset before it sends the next chunk.
	resumableFor = 10 * time.Minute
)

var (
	errSuperseded = status.Error(codes.Aborted, "transport: replaced by another state transfer or stream")
	errOffset     = status.Error(codes.OutOfRange, "transport: chunk does not start at the offset reached")
	errChecksum   = status.Error(codes.DataLoss, "transport: received database does not match its checksum")
	errBusy       = status.Error(codes.ResourceExhausted, "transport: another member is already sending its database")
	errInstalling = status.Error(codes.Unavailable, "transport: another received database is being installed")
)

// receiver receives state transfers, one at a time. If the stream of a transfer breaks, the transfer can continue on a new one. Each stream
// has its own epoch, and chunks from older streams are refused.
//
// While the stream of a transfer is open, another member cannot start a new transfer. Otherwise each new leader would start again, and if
// leaders changed often, no transfer would complete.
type receiver struct {
	fs        vfs.FS
	dir       string
	freeBytes func(dir string) (int64, error) // may be nil
	replaced  func() int64                    // see Config.DatabaseBytes; may be nil
	synced    func(time.Duration)             // called with the duration of the last sync of a file; may be nil

	// refused is nil unless the latest state of a leader did not fit. Reading it must not wait for a sync.
	refused atomic.Pointer[refusedState]

	mu struct {
		routine.Mutex // held during syncs
		epoch         uint64
		// transfer is the transfer in progress, or nil.
		transfer *transfer
		// installing is the last transfer that was received completely. If the sender's stream broke at the very end, the sender gets the
		// outcome on its next stream.
		installing *installation
	}
}

// refusedState describes a state transfer for which the disk had no room.
type refusedState struct {
	index  uint64
	needed int64 // of free space
}

// installation is a received file that is being passed to the state machine. err is set before done is closed.
type installation struct {
	id   string
	size uint64
	file string
	done chan struct{}
	err  error
}

type transfer struct {
	id           string
	image        string // the name of the requested image, or "" for the state of the leader
	from         uint64
	hasStream    bool
	path         string // of the incomplete file
	final        string // path of the file once it is complete
	size, offset uint64
	unsynced     uint64
	hash         hash.Hash
	file         vfs.File
	to           io.Writer // writes to file
}

// imageFile is the name of a received image in the snapshot directory, until its recipient moves it. The next start
// removes it; see package datadir.
const imageFile = "tmp-image"

// SnapshotFile returns the name of a received database in the snapshot directory.
func SnapshotFile(index uint64) string { return fmt.Sprintf("%016x.snap.db", index) }

func newReceiver(disk vfs.FS, dir string) (*receiver, error) {
	entries, err := disk.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("transport: cannot read the snapshot directory: %w", err)
	}
	for _, e := range entries {
		index, isPart := strings.CutSuffix(e.Name(), partSuffix)
		if isPart && len(index) == 16 && strings.Trim(index, "0123456789abcdef") == "" {
			if err := disk.Remove(filepath.Join(dir, e.Name())); err != nil {
				return nil, err
			}
		}
	}
	return &receiver{fs: disk, dir: dir}, nil
}

// offset returns how many bytes of a transfer have been received. It also ends older streams of the transfer.
func (r *receiver) offset(id string) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.mu.installing; i != nil && i.id == id {
		return i.size
	}
	if t := r.mu.transfer; t != nil && t.id == id {
		r.mu.epoch++
		r.suspendLocked()
		return t.offset
	}
	return 0
}

// begin starts a transfer, or resumes it at offset, and returns the epoch of the new stream. If the transfer is already complete, it
// returns its installation instead.
func (r *receiver) begin(header *peerpb.SnapshotHeader, index, offset uint64) (epoch uint64, i *installation, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.mu.installing; i != nil && i.id == header.Id {
		return 0, i, nil
	} else if i != nil && !routine.Closed(i.done) {
		return 0, nil, errInstalling // a file with the same name could replace the one that is being installed
	}
	if t := r.mu.transfer; t != nil && t.id == header.Id {
		if t.offset != offset {
			return 0, nil, errOffset
		}
	} else if offset != 0 {
		return 0, nil, errOffset
	} else if t != nil && t.hasStream && t.from != header.Hello.GetFrom() && header.Image == "" {
		return 0, nil, errBusy
	} else {
		r.discardLocked()
		if err := r.admit(header, index); err != nil {
			return 0, nil, localError(err)
		}
		path, final := filepath.Join(r.dir, fmt.Sprintf("%016x", index)+partSuffix), filepath.Join(r.dir, SnapshotFile(index))
		if header.Image != "" {
			final = filepath.Join(r.dir, imageFile)
		}
		file, err := r.fs.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return 0, nil, localError(err)
		}
		r.mu.transfer = &transfer{
			id: header.Id, image: header.Image, from: header.Hello.GetFrom(), path: path, final: final,
			size: header.SizeBytes, hash: newChecksum(), file: file, to: vfs.Appending(file),
		}
	}
	r.mu.transfer.hasStream = true
	r.mu.epoch++
	return r.mu.epoch, nil, nil
}

// streamEnded must be called when the stream with the given epoch has ended. It has no effect if a newer stream has begun.
func (r *receiver) streamEnded(epoch uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch == r.mu.epoch && r.mu.transfer != nil {
		r.suspendLocked()
	}
}

// suspendLocked is called when the transfer in progress has lost its stream. After resumableFor, it discards the transfer, unless the sender
// has asked for the offset or opened a new stream. Both change the epoch.
func (r *receiver) suspendLocked() {
	r.mu.transfer.hasStream = false
	epoch := r.mu.epoch
	time.AfterFunc(resumableFor, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if epoch == r.mu.epoch {
			r.discardLocked()
		}
	})
}

// drop discards the transfer of the image with the given name, if it is in progress.
func (r *receiver) drop(image string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.mu.transfer; t != nil && t.image == image && image != "" {
		r.discardLocked()
	}
}

// admit calls checkRoom for a new transfer, and remembers whether the state of the leader has fit.
func (r *receiver) admit(header *peerpb.SnapshotHeader, index uint64) error {
	var replaced int64
	if r.replaced != nil {
		replaced = r.replaced()
	}
	leaves := reserve.ForState(0, replaced, min(header.SharedReserveBytes, reserve.Unknown))
	err := r.checkRoom(header.SizeBytes, leaves)
	switch {
	case header.Image != "":
	case err != nil:
		r.refused.Store(&refusedState{index: index, needed: int64(header.SizeBytes) + leaves})
	default:
		r.refused.Store(nil)
	}
	return err
}

// checkRoom returns an error unless the database fits on this member's disk, and leaves the given free space.
func (r *receiver) checkRoom(size uint64, leaves int64) error {
	if r.freeBytes == nil || size == unknownSize {
		return nil
	}
	free, err := r.freeBytes(r.dir)
	if room := max(0, free-leaves); err == nil && uint64(room) < size {
		err = fmt.Errorf("the database has %d bytes, but %s has only room for %d: %w", size, r.dir, room, syscall.ENOSPC)
	}
	return err
}

// discardLocked drops the transfer in progress and removes its file.
func (r *receiver) discardLocked() {
	t := r.mu.transfer
	if t == nil {
		return
	}
	r.mu.transfer = nil
	r.mu.epoch++
	t.file.Close()
	r.fs.Remove(t.path)
}

// write appends a chunk to the file of the transfer. If epoch is not the epoch of the newest stream, it returns errSuperseded.
func (r *receiver) write(epoch uint64, chunk *peerpb.SnapshotChunk) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch != r.mu.epoch {
		return errSuperseded
	}
	t := r.mu.transfer
	if chunk.Offset != t.offset || uint64(len(chunk.Data)) > t.size-t.offset {
		return errOffset
	}
	if _, err := t.to.Write(chunk.Data); err != nil {
		r.discardLocked()
		return localError(err)
	}
	t.hash.Write(chunk.Data)
	t.offset += uint64(len(chunk.Data))
	if t.unsynced += uint64(len(chunk.Data)); t.unsynced >= syncEveryBytes {
		t.unsynced = 0
		if err := t.file.Datasync(); err != nil {
			r.discardLocked()
			return localError(err)
		}
	}
	return nil
}

// unknownSize is the size of a transfer whose size is not known until its end.
const unknownSize = math.MaxInt64

// seal ends a transfer of unknownSize at its current offset, and returns its checksum.
func (r *receiver) seal(epoch uint64) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch != r.mu.epoch {
		return nil, errSuperseded
	}
	t := r.mu.transfer
	t.size = t.offset
	return t.hash.Sum(nil), nil
}

// finish verifies the received file, and makes it durable under its final name.
func (r *receiver) finish(epoch uint64, sum []byte) (*installation, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch != r.mu.epoch {
		return nil, errSuperseded
	}
	t := r.mu.transfer
	if t.offset != t.size || !bytes.Equal(t.hash.Sum(nil), sum) {
		r.discardLocked()
		return nil, errChecksum
	}
	began := time.Now()
	if err := t.file.Sync(); err != nil {
		r.discardLocked()
		return nil, localError(err)
	}
	if r.synced != nil {
		r.synced(time.Since(began))
	}
	r.mu.transfer = nil
	r.mu.epoch++
	err := t.file.Close()
	if err == nil {
		err = vfs.RenameDurably(r.fs, t.path, t.final)
	}
	if err != nil {
		r.fs.Remove(t.path)
		return nil, localError(err)
	}
	r.mu.installing = &installation{id: t.id, size: t.size, file: t.final, done: make(chan struct{})}
	return r.mu.installing, nil
}

// end sets the outcome of an installation and wakes the calls that wait for it.
func (r *receiver) end(i *installation, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i.err = err
	close(i.done)
	if err != nil && r.mu.installing == i {
		r.mu.installing = nil
	}
}

// localError returns the error for a failure of this member's disk. Its code makes the sender give up the transfer.
func localError(err error) error { return status.Error(codes.ResourceExhausted, err.Error()) }

func (r *receiver) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.discardLocked()
}

// SnapshotOffset returns the offset from which the sender must continue. Peers also call it without an ID, to measure the round trip.
func (s *service) SnapshotOffset(_ context.Context, header *peerpb.SnapshotHeader) (*peerpb.SnapshotPosition, error) {
	if err := s.checkHello(header.Hello); err != nil {
		return nil, err
	}
	if header.Id == "" { // a probe must not wait for the receiver, which may be waiting for the disk
		stalled := s.transport.config.LogStalled
		return &peerpb.SnapshotPosition{LogStalled: stalled != nil && stalled()}, nil
	}
	return &peerpb.SnapshotPosition{Offset: s.transport.receiver.offset(header.Id)}, nil
}

// Snapshot receives one stream of a transfer. When the transfer is complete, it installs the database.
func (s *service) Snapshot(stream grpc.ClientStreamingServer[peerpb.SnapshotChunk, peerpb.SnapshotPosition]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	header := first.Header
	if err := s.checkHello(header.GetHello()); err != nil {
		return err
	}
	m := new(raftpb.Message)
	if err := proto.Unmarshal(header.Message, m); err != nil || m.GetType() != raftpb.MsgSnap || header.Id == "" {
		return status.Error(codes.InvalidArgument, "transport: state transfer without its raft message or id")
	}
	handler := s.transport.handler()
	if handler == nil && header.Image == "" || s.transport.ctx.Err() != nil {
		return errNotReady
	}
	observer, from := &s.transport.config.Observer, header.Hello.From
	observer.SnapshotReceiving(from)
	start := time.Now()
	if header.Image == "" {
		s.transport.logArrival("receiving database snapshot", m,
			zap.Int("incoming-snapshot-message-size-bytes", proto.Size(m)),
			zap.String("incoming-snapshot-message-size", humanize.Bytes(uint64(proto.Size(m)))))
	}
	err = s.receive(stream, handler, m, first)
	observer.SnapshotReceived(from, err == nil, time.Since(start))
	fields := []zap.Field{hexField("remote-peer-id", from), zap.Uint64("snapshot-index", m.GetSnapshot().GetMetadata().GetIndex()),
		zap.Uint64("size-bytes", header.SizeBytes), zap.Duration("took", time.Since(start))}
	if err != nil {
		s.transport.log.Warn("failed to receive database snapshot", append(fields, zap.Error(err))...)
		isFinal := status.Code(err) == codes.ResourceExhausted // see localError
		if f, absent := s.images(); absent == nil && header.Image != "" && isFinal {
			f.ImageFailed(header.Image, err)
		}
		return err
	}
	if header.Image == "" {
		s.transport.logArrival("received and saved database snapshot", m,
			zap.Duration("download-took", time.Since(start)),
			zap.Uint64("incoming-snapshot-size-bytes", header.SizeBytes),
			zap.String("incoming-snapshot-size", humanize.Bytes(header.SizeBytes)))
		s.transport.log.Info("received and installed database snapshot", fields...)
	} else {
		s.transport.log.Info("received a database image", append(fields, zap.String("image", header.Image))...)
	}
	return stream.SendAndClose(&peerpb.SnapshotPosition{Offset: header.SizeBytes})
}

// logArrival writes one of etcd's lines about the state transfer that m announces.
func (t *Transport) logArrival(message string, m *raftpb.Message, fields ...zap.Field) {
	t.log.With(hexField("local-member-id", t.config.ID), hexField("remote-snapshot-sender-id", m.GetFrom()),
		zap.Uint64("incoming-snapshot-index", m.GetSnapshot().GetMetadata().GetIndex())).Info(message, fields...)
}

func (s *service) receive(stream grpc.ClientStreamingServer[peerpb.SnapshotChunk, peerpb.SnapshotPosition],
	handler raftnode.Handler, m *raftpb.Message, first *peerpb.SnapshotChunk) error {
	r := s.transport.receiver
	header := first.Header
	arrives := func(received uint64) error { return nil }
	if header.Image != "" {
		arrives = func(received uint64) error {
			f, err := s.images()
			if err != nil {
				return err
			}
			if err := f.ImageArrives(header.Image, received, header.SizeBytes); err != nil {
				r.drop(header.Image)
				return status.Error(codes.FailedPrecondition, err.Error()) // with this code, the sender does not try again
			}
			return nil
		}
	}
	if err := arrives(first.Offset); err != nil {
		return err
	}
	epoch, installing, err := r.begin(header, m.GetSnapshot().GetMetadata().GetIndex(), first.Offset)
	if err != nil {
		return err
	}
	defer r.streamEnded(epoch)
	if installing != nil {
		if err := routine.Await(stream.Context(), installing.done); err != nil {
			return err
		}
		return installing.err
	}
	chunk := first
	for {
		if err := r.write(epoch, chunk); err != nil {
			return err
		}
		s.transport.config.Observer.Received(header.Hello.From, len(chunk.Data))
		if err := arrives(chunk.Offset + uint64(len(chunk.Data))); err != nil {
			return err
		}
		if len(chunk.Xxh64) > 0 {
			break
		}
		if chunk, err = stream.Recv(); err == io.EOF {
			return io.ErrUnexpectedEOF
		} else if err != nil {
			return err
		}
	}
	if installing, err = r.finish(epoch, chunk.Xxh64); err != nil {
		return err
	}
	err = s.install(handler, m, header.Image, installing.file)
	r.end(installing, err)
	return err
}

// install passes a verified file to its recipient. If image is empty, the file is a state transfer, and the recipient is the node.
// Otherwise the forwarder has requested the file, as an image with this name. install removes the file if the forwarder refuses it, or if
// raft ignores the state transfer.
func (s *service) install(handler raftnode.Handler, m *raftpb.Message, image, file string) error {
	if check := s.transport.config.CheckImage; check != nil {
		if err := check(s.transport.ctx, file); err != nil {
			return status.Error(codes.Aborted, errors.Join(err, s.transport.config.FS.Remove(file)).Error())
		}
	}
	var err error
	if image == "" {
		err = handler.InstallSnapshot(m, file)
	} else if f, unready := s.images(); unready != nil {
		err = unready
	} else {
		md := m.GetSnapshot().GetMetadata()
		err = f.ImageReceived(image, md.GetIndex(), md.GetTerm(), md.GetConfState(), file)
	}
	if err == nil {
		return nil
	}
	var removed error
	if image != "" || errors.Is(err, raftnode.ErrSnapshotIgnored) {
		removed = s.transport.config.FS.Remove(file)
	}
	if errors.Is(removed, fs.ErrNotExist) {
		removed = nil
	}
	if errors.Is(err, raftnode.ErrSnapshotIgnored) {
		err = nil // not a failure: the log already contains more than the snapshot
	}
	if err = errors.Join(err, removed); err != nil {
		return status.Error(codes.Aborted, err.Error())
	}
	return nil
}
