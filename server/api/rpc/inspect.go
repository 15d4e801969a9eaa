package rpc

import (
	"context"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Inspect shows the internal state of this member. Its errors are gRPC statuses, or those in package apierror.
// Requests are passed as the client has sent them, except that a range without key and end is replaced by the range of all
// keys. Implementations choose and enforce the limits on the size of responses.
type Inspect interface {
	Key(ctx context.Context, r *inspectpb.KeyRequest) (*inspectpb.KeyResponse, error)
	History(ctx context.Context, r *inspectpb.HistoryRequest) (*inspectpb.HistoryResponse, error)
	Times(ctx context.Context, r *inspectpb.TimesRequest) (*inspectpb.TimesResponse, error)
	// Usage calls send with intermediate results, and at the end with the complete result. If send fails, Usage returns that error.
	Usage(ctx context.Context, r *inspectpb.UsageRequest, send func(*inspectpb.UsageResponse) error) error
	Writers(ctx context.Context, r *inspectpb.WritersRequest) (*inspectpb.WritersResponse, error)
	File(ctx context.Context, r *inspectpb.FileRequest) (*inspectpb.FileResponse, error)
	Page(ctx context.Context, r *inspectpb.PageRequest) (*inspectpb.PageResponse, error)
	Log(ctx context.Context, r *inspectpb.LogRequest) (*inspectpb.LogResponse, error)
	Raft(ctx context.Context, r *inspectpb.RaftRequest) (*inspectpb.RaftResponse, error)
	Watchers(ctx context.Context, r *inspectpb.WatchersRequest) (*inspectpb.WatchersResponse, error)
	Leases(ctx context.Context, r *inspectpb.LeasesRequest) (*inspectpb.LeasesResponse, error)
}

// inspectService serves the internal state of this member. The methods below check the permissions themselves.
// All others are promoted from Inspect, and the interceptors require the role root for them.
type inspectService struct {
	Inspect
	inspectDefaults
	callers
}

// inspectDefaults is like upkeepDefaults.
type inspectDefaults struct {
	inspectpb.UnimplementedInspectServer
}

// allKeys is both the key and the end of the range of all keys, in the form that etcd's clients use.
var allKeys = []byte{0}

// readable serves a request if the caller may read the keys in [key, end). It returns an error if the permissions have
// changed in the meantime.
func readable[Q, R any](
	ctx context.Context, s *inspectService, key, end []byte, r Q, call func(context.Context, Q) (*R, error),
) (*R, error) {
	allowed, err := s.reader(ctx, key, end)
	if err != nil {
		return nil, err
	}
	resp, err := call(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp, allowed.fresh()
}

func (s *inspectService) Key(ctx context.Context, r *inspectpb.KeyRequest) (*inspectpb.KeyResponse, error) {
	return readable(ctx, s, r.Key, nil, r, s.Inspect.Key)
}

func (s *inspectService) History(ctx context.Context, r *inspectpb.HistoryRequest) (*inspectpb.HistoryResponse, error) {
	if len(r.Key) == 0 && len(r.RangeEnd) == 0 {
		r.Key, r.RangeEnd = allKeys, allKeys
	}
	return readable(ctx, s, r.Key, r.RangeEnd, r, s.Inspect.History)
}

// Times needs no permission for keys, because it returns none. Each response shows the revision to all users.
func (s *inspectService) Times(ctx context.Context, r *inspectpb.TimesRequest) (*inspectpb.TimesResponse, error) {
	if err := s.requireUser(ctx); err != nil {
		return nil, err
	}
	return s.Inspect.Times(ctx, r)
}

func (s *inspectService) Usage(r *inspectpb.UsageRequest, stream grpc.ServerStreamingServer[inspectpb.UsageResponse]) error {
	if len(r.Key) == 0 && len(r.RangeEnd) == 0 {
		r.Key, r.RangeEnd = allKeys, allKeys
	}
	allowed, err := s.reader(stream.Context(), r.Key, r.RangeEnd)
	if err != nil {
		return err
	}
	return s.Inspect.Usage(stream.Context(), r, func(resp *inspectpb.UsageResponse) error {
		if err := allowed.fresh(); err != nil {
			return err
		}
		return stream.Send(resp)
	})
}
