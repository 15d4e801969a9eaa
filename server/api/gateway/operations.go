package gateway

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/gatewaypb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

const savePath = "/v3/snapshot/save"

// operations implements the paths that need several calls, or whose response is not JSON.
type operations struct {
	mux         *runtime.ServeMux
	maintenance pb.MaintenanceClient
}

// Defrag computes the hash of the database and then defragments it, as in etcd. Both calls send the token in ctx, so the
// member checks the client's permissions for both.
func (o operations) Defrag(
	ctx context.Context, _ *gatewaypb.DefragRequest, opts ...grpc.CallOption,
) (*gatewaypb.DefragResponse, error) {
	before, err := o.maintenance.Hash(ctx, &pb.HashRequest{}, opts...)
	if err != nil {
		return nil, err
	}
	if _, err := o.maintenance.Defragment(ctx, &pb.DefragmentRequest{}); err != nil {
		return nil, err
	}
	return &gatewaypb.DefragResponse{Header: before.Header, Hash: before.Hash}, nil
}

// SaveSnapshot is required by the generated interface, but never called. The method save serves its path instead.
func (operations) SaveSnapshot(
	context.Context, *gatewaypb.SaveSnapshotRequest, ...grpc.CallOption,
) (grpc.ServerStreamingClient[gatewaypb.SaveSnapshotResponse], error) {
	return nil, status.Error(codes.Unimplemented, "use "+savePath)
}

// RestoreSnapshot is required by the generated interface, but never called. The type restorer serves its path instead.
func (operations) RestoreSnapshot(
	context.Context, *gatewaypb.RestoreSnapshotRequest, ...grpc.CallOption,
) (*upkeeppb.RestoreResponse, error) {
	return nil, status.Error(codes.Unimplemented, "use "+restorePath)
}

// save sends the database file, followed by its SHA-256 in binary form. This is the same content as in a file saved by etcdctl.
func (o operations) save(w http.ResponseWriter, r *http.Request, _ map[string]string) {
	_, marshaler := runtime.MarshalerForRequest(o.mux, r)
	ctx, err := runtime.AnnotateContext(r.Context(), o.mux, r, gatewaypb.Operations_SaveSnapshot_FullMethodName,
		runtime.WithHTTPPathPattern(savePath))
	if err == nil {
		err = decodeOne(marshaler, r.Body, &gatewaypb.SaveSnapshotRequest{})
	}
	var stream grpc.ServerStreamingClient[pb.SnapshotResponse]
	var first *pb.SnapshotResponse
	if err == nil {
		stream, err = o.maintenance.Snapshot(ctx, &pb.SnapshotRequest{})
	}
	if err == nil {
		first, err = stream.Recv()
	}
	if err != nil {
		runtime.HTTPError(r.Context(), o.mux, marshaler, w, r, err)
		return
	}
	size := uint64(len(first.Blob)) + first.RemainingBytes + sha256.Size
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatUint(size, 10))
	if copyBlobs(w, first, stream.Recv) != nil {
		// The status was already sent, so the client can detect the incomplete body only by the closed connection.
		panic(http.ErrAbortHandler)
	}
}

// copyBlobs writes firstBlob and all further blobs until the stream ends.
func copyBlobs(w io.Writer, firstBlob *pb.SnapshotResponse, next func() (*pb.SnapshotResponse, error)) error {
	for blob, err := firstBlob, error(nil); ; blob, err = next() {
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, err := w.Write(blob.Blob); err != nil {
			return err
		}
	}
}
