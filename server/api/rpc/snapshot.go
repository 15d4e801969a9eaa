package rpc

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"time"

	"github.com/dustin/go-humanize"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/budget"
)

// snapshotBlobBytes is the size of each blob in a snapshot stream, except for the last part of the file and
// the checksum after it.
const snapshotBlobBytes = 32 << 10

const (
	// unsentSnapshotBytes is the memory of the encoded messages of a snapshot that wait for the client. gRPC
	// accepts two of them before it blocks the sender of the third one, and each is in a buffer of 64 KiB.
	unsentSnapshotBytes = 3 * 64 << 10
	// snapshotBytes is the maximum memory of a snapshot stream. The database is read in pieces of up to 4 MiB.
	snapshotBytes = 4<<20 + 2*snapshotBlobBytes + unsentSnapshotBytes
)

// Snapshot streams the database file. The last message contains the SHA-256 of the whole file. The interceptors require
// the role root.
func (s *maintenanceService) Snapshot(r *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	reserved, err := s.reserveSnapshot(stream.Context())
	if err != nil {
		return err
	}
	if err := s.sendSnapshot(r, stream, reserved); err != nil {
		reserved.Release()
		return err
	}
	s.Day.Mark(&inspectpb.DayMark{Kind: inspectpb.DayMark_SNAPSHOT})
	return nil
}

// sendSnapshot sends the snapshot. If it succeeds, the memory is released once the client has received everything.
func (s *maintenanceService) sendSnapshot(
	r *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer, reserved *budget.Reservation,
) error {
	snap, version, err := s.Maintenance.Snapshot(stream.Context(), r.Compact)
	if err != nil {
		return err
	}
	defer snap.Close()
	start := time.Now()
	log := s.Self.Logger.With(zap.Int64("total-bytes", snap.Size()),
		zap.String("size", humanize.Bytes(uint64(snap.Size()))), zap.String("storage-version", version))
	log.Info("sending database snapshot to client")
	out := &blobWriter{
		stream: stream, reserved: reserved, version: version, remaining: snap.Size(), sum: sha256.New(),
		blob: make([]byte, 0, snapshotBlobBytes),
	}
	if _, err := snap.WriteTo(out); err != nil {
		return err
	}
	if err := out.flush(); err != nil {
		return err
	}
	if out.remaining != 0 {
		return fmt.Errorf("rpc: snapshot yielded %d bytes less than its size", out.remaining)
	}
	last := &pb.SnapshotResponse{Blob: out.sum.Sum(nil), Version: version}
	log.Info("sending database sha256 checksum to client", zap.Int("checksum-size", len(last.Blob)))
	reserved.Send(unsentSnapshotBytes)
	if err := stream.SendMsg(&lastMessage{last, reserved}); err != nil {
		return err
	}
	log.Info("successfully sent database snapshot to client", zap.Duration("took", time.Since(start)))
	return nil
}

// blobWriter splits the written data into blobs and sends them.
type blobWriter struct {
	stream    pb.Maintenance_SnapshotServer
	reserved  *budget.Reservation
	version   string
	remaining int64 // bytes of the file that were not sent yet
	sum       hash.Hash
	blob      []byte // data that was not sent yet, shorter than snapshotBlobBytes
}

func (w *blobWriter) Write(p []byte) (int, error) {
	written := len(p)
	for len(p) > 0 {
		n := min(len(p), snapshotBlobBytes-len(w.blob))
		w.blob, p = append(w.blob, p[:n]...), p[n:]
		if len(w.blob) == snapshotBlobBytes {
			if err := w.flush(); err != nil {
				return written - len(p), err
			}
		}
	}
	return written, nil
}

func (w *blobWriter) flush() error {
	if len(w.blob) == 0 {
		return nil
	}
	blob := w.blob
	// Send encodes the blob before it returns. Only gRPC's tracing may read it later.
	w.blob = blob[:0]
	if grpc.EnableTracing {
		w.blob = make([]byte, 0, snapshotBlobBytes)
	}
	w.sum.Write(blob)
	w.remaining -= int64(len(blob))
	if w.remaining < 0 {
		return fmt.Errorf("rpc: snapshot yielded more than its size, by %d bytes", -w.remaining)
	}
	return w.reserved.SendPart(func() error {
		return w.stream.Send(&pb.SnapshotResponse{Blob: blob, RemainingBytes: uint64(w.remaining), Version: w.version})
	})
}
