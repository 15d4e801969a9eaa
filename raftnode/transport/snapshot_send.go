package transport

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

const (
	chunkBytes = 256 << 10
	// resumeWindow is the time without progress after which a transfer is given up.
	resumeWindow = time.Minute
	// stallTimeout is the time after which an attempt ends if the receiver has accepted no further chunk.
	stallTimeout = 30 * time.Second
	// installTimeout limits the time from the last chunk until the receiver reports that a small database is
	// installed.
	installTimeout = 10 * time.Minute
	// refusedPause is the pause before the next attempt if the receiver has no room, or is receiving another member's database.
	refusedPause = 3 * time.Second
)

// SendSnapshot implements raftnode.Transport. If transfers to a member overlap, only the one that ends last is reported.
// Raft would take an earlier report for the end of the newest transfer, and request yet another one, again and again.
func (t *Transport) SendSnapshot(m *raftpb.Message, s raftnode.Snapshot) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.mu.closed {
		s.Close()
		return
	}
	p := t.mu.peers[m.GetTo()]
	if p != nil {
		p.transfers.Add(1)
	}
	t.tasks.Go(func() {
		err := fmt.Errorf("%w: %x", ErrUnknownPeer, m.GetTo())
		if p != nil {
			err = p.sendSnapshot(m, s)
		}
		s.Close()
		if status.Code(err) == codes.ResourceExhausted {
			// Without this pause, raft would request another transfer at the next heartbeat.
			_ = routine.Sleep(p.ctx, refusedPause) // ends early if the peer is closed
		}
		if p != nil && p.transfers.Add(-1) > 0 {
			return
		}
		if handler := t.handler(); handler != nil {
			handler.ReportSnapshot(m.GetTo(), err == nil)
		}
	})
}

// SendImage streams s to a member that waits for an image with the given name. It returns when that member has accepted or refused the
// image, when ctx ends, or when the transport is closed. It takes ownership of s and closes it.
func (t *Transport) SendImage(ctx context.Context, to uint64, image string, s raftnode.Snapshot) error {
	defer s.Close()
	p := t.peer(to)
	if p == nil {
		return fmt.Errorf("%w: %x", ErrUnknownPeer, to)
	}
	if p.etcd.Open() {
		return fmt.Errorf("transport: member %x runs etcd, which does not accept images", to)
	}
	m := &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), To: new(to), From: new(t.config.ID),
		Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
			Index: new(s.Index), Term: new(s.Term), ConfState: s.ConfState,
		}},
	}
	start := time.Now()
	fields := []zap.Field{zap.String("image", image), zap.Uint64("snapshot-index", s.Index), zap.Int64("size-bytes", s.Size)}
	p.log.Info("sending a database image", fields...)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	p.images.Add(1)
	defer p.images.Add(-1)
	if err := p.trySnapshot(ctx, m, image, s); err != nil {
		p.log.Warn("failed to send a database image", append(fields, zap.Error(err))...)
		return err
	}
	p.noteLife()
	p.log.Info("sent a database image", append(fields, zap.Duration("took", time.Since(start)))...)
	return nil
}

// Hello returns the first message of each stream from this member to another.
func (t *Transport) Hello(to uint64) *peerpb.Hello { return t.hello(to) }

func (p *peer) sendSnapshot(m *raftpb.Message, s raftnode.Snapshot) error {
	observer := &p.transport.config.Observer
	observer.SnapshotSending(p.id)
	start := time.Now()
	fields := []zap.Field{
		zap.Uint64("snapshot-index", s.Index), zap.Int64("size-bytes", s.Size),
		zap.Int64("bytes", s.Size), zap.String("size", humanize.Bytes(uint64(s.Size))), // etcd's names
	}
	p.log.Info("sending database snapshot", fields...)
	var err error
	if p.etcd.Open() {
		err = p.sendSnapshotToEtcd(m, s)
	} else {
		err = p.trySnapshot(p.ctx, m, "", s)
	}
	observer.SnapshotSent(p.id, err == nil, time.Since(start))
	if err != nil {
		p.log.Warn("failed to send database snapshot", append(fields, zap.Error(err))...)
		return err
	}
	p.log.Info("sent database snapshot", append(fields, zap.Duration("took", time.Since(start)))...)
	return nil
}

// trySnapshot sends s. Whenever the stream breaks, it resumes at the offset that the receiver has reached. It uses a separate connection,
// so that heartbeats do not wait behind chunks in the socket's buffer.
func (p *peer) trySnapshot(ctx context.Context, m *raftpb.Message, image string, s raftnode.Snapshot) error {
	encoded, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	header := &peerpb.SnapshotHeader{
		Hello: p.transport.hello(p.id), Message: encoded, SizeBytes: uint64(s.Size),
		Id:    fmt.Sprintf("%x-%x-%s", p.transport.config.ID, s.Index, rand.Text()),
		Image: image,
	}
	if shared := p.transport.config.SharedReserve; shared != nil && image == "" {
		header.SharedReserveBytes = shared(ctx, p.id)
	}
	conn, err := p.transport.dial(p.route.urls(), p.id)
	if err != nil {
		return err
	}
	defer conn.Close()
	client := peerpb.NewPeerClient(conn)
	// began and reached are the highest offsets at which an attempt has started and stopped. If an attempt raises either of them, the
	// transfer makes progress. reached alone is not enough: the data that was sent last may not have arrived, so the next attempt may start
	// at a lower offset, and stop before reached.
	var began, reached uint64
	progress, pause := time.Now(), reconnectMin
	sent := sums{}
	for {
		from, to, err := p.snapshotAttempt(ctx, client, header, s, sent)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if from > began || to > reached {
			began, reached = max(began, from), max(reached, to)
			progress, pause = time.Now(), reconnectMin
		}
		if time.Since(progress) > resumeWindow || !resumable(err) {
			return err
		}
		p.log.Info("will resume database snapshot", zap.Uint64("began-at-byte", from), zap.Error(err))
		if err := routine.Await(ctx, time.After(pause)); err != nil {
			return err
		}
		pause = min(2*pause, 2*reconnectMax)
	}
}

// resumable reports whether err means that the stream broke, and not that the receiver refused the transfer.
func resumable(err error) bool {
	if errors.Is(err, errImage) || errors.Is(err, errUnreadable) || errors.Is(err, errForgotten) {
		return false
	}
	switch status.Code(err) {
	case codes.Aborted, codes.FailedPrecondition, codes.InvalidArgument, codes.ResourceExhausted:
		return false
	}
	return true
}

// snapshotAttempt asks the receiver for its offset, and sends the image from there. It returns that offset, and the offset up to
// which it has sent the image.
func (p *peer) snapshotAttempt(
	until context.Context, client peerpb.PeerClient, header *peerpb.SnapshotHeader, s raftnode.Snapshot, sent sums,
) (from, to uint64, err error) {
	ctx, cancel := context.WithCancel(until)
	defer cancel()
	watchdog := time.AfterFunc(stallTimeout, cancel)
	defer watchdog.Stop()
	position, err := client.SnapshotOffset(ctx, header)
	if err != nil {
		return 0, 0, stalled(until, ctx, err)
	}
	from = position.Offset
	hash, err := sent.at(from)
	if err != nil {
		return from, from, err
	}
	stream, err := client.Snapshot(ctx)
	if err != nil {
		return from, from, stalled(until, ctx, err)
	}
	w := &chunkWriter{peer: p, stream: stream, header: header, size: header.SizeBytes, skip: from, hash: hash, sums: sent,
		watchdog: watchdog, buffer: make([]byte, 0, chunkBytes), throttle: newThrottle(&p.transport.config), ctx: ctx}
	w.reuse = !grpc.EnableTracing // tracing may read sent messages at any later time
	if image, ok := s.Image.(raftnode.PartialImage); ok {
		w.position = from
		_, err = image.WriteFrom(w, int64(from))
	} else {
		_, err = s.WriteTo(w)
	}
	if err == nil {
		err = w.finish()
	} else if !w.failed {
		return from, from, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	to = from + uint64(w.sent)
	if err != nil {
		return from, to, stalled(until, ctx, w.explain(err))
	}
	watchdog.Reset(routine.ScanTimeout(installTimeout, int64(header.SizeBytes)))
	if _, err := stream.CloseAndRecv(); err != nil {
		return from, to, stalled(until, ctx, err)
	}
	return from, to, nil
}

// stalled returns errStalled if the watchdog has ended the attempt, and err otherwise.
func stalled(until, attempt context.Context, err error) error {
	if attempt.Err() != nil && until.Err() == nil {
		return errStalled
	}
	return err
}

var (
	errStalled = errors.New("transport: the receiver accepts no more data")
	errImage   = errors.New("transport: the database image does not have the announced size")

	errUnreadable = errors.New("transport: the database image cannot be read")
)

// chunkWriter splits an image into chunks, and hashes and sends them at a limited rate.
type chunkWriter struct {
	peer     *peer
	ctx      context.Context
	stream   grpc.ClientStreamingClient[peerpb.SnapshotChunk, peerpb.SnapshotPosition]
	header   *peerpb.SnapshotHeader // nil once sent
	hash     hash.Hash              // of all data sent, including earlier attempts
	sums     sums
	watchdog *time.Timer
	size     uint64
	skip     uint64 // number of bytes at the start of the image that are not sent, because the receiver has them
	position uint64 // number of bytes of the image that were written to this writer
	buffer   []byte
	sent     int64
	throttle *throttle
	reuse    bool // all chunks use the same buffer
	failed   bool // Write has returned an error
}

func (w *chunkWriter) Write(p []byte) (int, error) {
	total := len(p)
	if w.position < w.skip {
		// The receiver already has this part of the image, so it is read but not sent. Reading may take long, and must not count as a stall
		// of the receiver.
		w.watchdog.Reset(stallTimeout)
		skipped := min(uint64(len(p)), w.skip-w.position)
		w.position += skipped
		p = p[skipped:]
	}
	for len(p) > 0 {
		n := min(len(p), chunkBytes-len(w.buffer))
		w.buffer = append(w.buffer, p[:n]...)
		w.position += uint64(n)
		p = p[n:]
		if len(w.buffer) == chunkBytes {
			if err := w.flush(false); err != nil {
				w.failed = true
				return 0, err
			}
		}
	}
	return total, nil
}

// flush sends the buffered data as a chunk. The last chunk also contains the checksum.
func (w *chunkWriter) flush(last bool) error {
	w.hash.Write(w.buffer)
	if err := w.sums.note(w.position, w.hash); err != nil {
		return err
	}
	chunk := &peerpb.SnapshotChunk{Header: w.header, Offset: w.position - uint64(len(w.buffer)), Data: w.buffer}
	if last {
		chunk.Xxh64 = w.hash.Sum(nil)
	}
	if err := w.throttle.wait(w.ctx, len(w.buffer)); err != nil {
		return err
	}
	if err := w.stream.Send(chunk); err != nil {
		return err
	}
	w.header = nil
	w.sent += int64(len(w.buffer))
	w.peer.transport.config.Observer.Sent(w.peer.id, len(w.buffer))
	if w.buffer = w.buffer[:0]; !w.reuse {
		w.buffer = make([]byte, 0, chunkBytes)
	}
	w.watchdog.Reset(stallTimeout)
	return nil
}

// finish sends the last chunk with the checksum.
func (w *chunkWriter) finish() error {
	if w.position != w.size {
		return fmt.Errorf("%w: %d bytes instead of %d", errImage, w.position, w.size)
	}
	return w.flush(true)
}

// explain returns the receiver's error if err is io.EOF, which only means that the stream has ended.
func (w *chunkWriter) explain(err error) error {
	if errors.Is(err, io.EOF) {
		if _, reason := w.stream.CloseAndRecv(); reason != nil {
			return reason
		}
	}
	return err
}
