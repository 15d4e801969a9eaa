package rpc

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// kvServer is the kvService for callers in this process, which need protobuf messages: locks, elections, and
// interceptors, which find it in grpc.UnaryServerInfo.Server. Clients do not reach these four methods, but
// [kvService.Range], [kvService.Put] and so on; see description.
type kvServer struct {
	*kvService
	kvDefaults
}

// kvDefaults embeds the generated defaults one level deeper, so that the methods of kvService hide them.
type kvDefaults struct{ pb.UnimplementedKVServer }

var _ pb.KVServer = kvServer{}

func (s kvServer) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return released[*pb.RangeResponse](s.timedRange(ctx, r, false))
}

func (s kvServer) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	return released[*pb.PutResponse](s.kvService.Put(ctx, r))
}

func (s kvServer) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	return released[*pb.DeleteRangeResponse](s.kvService.DeleteRange(ctx, r))
}

func (s kvServer) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	return released[*pb.TxnResponse](s.kvService.Txn(ctx, r))
}

// released returns the message in the result of a handler, and releases the memory that is reserved for it.
func released[T answer](resp any, err error) (T, error) {
	if r, ok := resp.(*reserved); ok {
		r.reservation.Release()
		resp = r.vtMessage
	}
	return answerOf[T](resp, err)
}

// description returns the generated description of the service KV, in which clients reach the handlers of kvService directly.
func (s kvServer) description() *grpc.ServiceDesc {
	direct := map[string]grpc.MethodHandler{
		"Range":       handlerOf(s, pb.KV_Range_FullMethodName, s.kvService.Range),
		"Put":         handlerOf(s, pb.KV_Put_FullMethodName, s.kvService.Put),
		"DeleteRange": handlerOf(s, pb.KV_DeleteRange_FullMethodName, s.kvService.DeleteRange),
		"Txn":         handlerOf(s, pb.KV_Txn_FullMethodName, s.kvService.Txn),
	}
	desc := pb.KV_ServiceDesc
	desc.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		if handler := direct[m.MethodName]; handler != nil {
			desc.Methods[i].Handler = handler
		}
	}
	return &desc
}

func handlerOf[R any](s pb.KVServer, name string, serve func(context.Context, *R) (any, error)) grpc.MethodHandler {
	info := &grpc.UnaryServerInfo{Server: s, FullMethod: name}
	handler := func(ctx context.Context, request any) (any, error) { return serve(ctx, request.(*R)) }
	return func(_ any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		request := new(R)
		if err := decode(request); err != nil {
			return nil, err
		}
		return interceptor(ctx, request, info, handler)
	}
}
