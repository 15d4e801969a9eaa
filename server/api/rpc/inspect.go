package rpc

import (
	"context"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// inspectService serves the internal state of this member. The methods below check the permissions themselves.
// All others are promoted from inspect.Inspector, and the interceptors require the role root for them.
type inspectService struct {
	inspect.Inspector
	inspectDefaults
	service *service
}

// inspectDefaults embeds the generated defaults one level deeper, so that the methods of inspect.Inspector hide them.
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
	allowed, err := s.service.reader(ctx, key, end)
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
	return readable(ctx, s, r.Key, nil, r, s.Inspector.Key)
}

func (s *inspectService) History(ctx context.Context, r *inspectpb.HistoryRequest) (*inspectpb.HistoryResponse, error) {
	if len(r.Key) == 0 && len(r.RangeEnd) == 0 {
		r.Key, r.RangeEnd = allKeys, allKeys
	}
	return readable(ctx, s, r.Key, r.RangeEnd, r, s.Inspector.History)
}

// Times needs no permission for keys, because it returns none. Each response shows the revision to all users.
func (s *inspectService) Times(ctx context.Context, r *inspectpb.TimesRequest) (*inspectpb.TimesResponse, error) {
	if err := s.service.requireUser(ctx); err != nil {
		return nil, err
	}
	return s.Inspector.Times(ctx, r)
}

func (s *inspectService) Usage(r *inspectpb.UsageRequest, stream grpc.ServerStreamingServer[inspectpb.UsageResponse]) error {
	if len(r.Key) == 0 && len(r.RangeEnd) == 0 {
		r.Key, r.RangeEnd = allKeys, allKeys
	}
	allowed, err := s.service.reader(stream.Context(), r.Key, r.RangeEnd)
	if err != nil {
		return err
	}
	return s.Inspector.Usage(stream.Context(), r, func(resp *inspectpb.UsageResponse) error {
		if err := allowed.fresh(); err != nil {
			return err
		}
		return stream.Send(resp)
	})
}
