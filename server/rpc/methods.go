package rpc

import (
	"context"
	"path"

	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// description describes the service KV, with the handlers of s. Unlike the generated description, it lets them return any type.
func (s *kvService) description() *grpc.ServiceDesc {
	desc := pb.KV_ServiceDesc
	desc.HandlerType = (*any)(nil)
	desc.Methods = []grpc.MethodDesc{
		unaryMethod(s, pb.KV_Range_FullMethodName, s.Range),
		unaryMethod(s, pb.KV_Put_FullMethodName, s.Put),
		unaryMethod(s, pb.KV_DeleteRange_FullMethodName, s.DeleteRange),
		unaryMethod(s, pb.KV_Txn_FullMethodName, s.Txn),
		unaryMethod(s, pb.KV_Compact_FullMethodName, s.Compact),
	}
	desc.Streams = []grpc.StreamDesc{{StreamName: "RangeStream", ServerStreams: true, Handler: s.RangeStream}}
	return &desc
}

func unaryMethod[R any](s *kvService, name string, serve func(context.Context, *R) (any, error)) grpc.MethodDesc {
	info := &grpc.UnaryServerInfo{Server: s, FullMethod: name}
	handler := func(ctx context.Context, request any) (any, error) { return serve(ctx, request.(*R)) }
	return grpc.MethodDesc{
		MethodName: path.Base(name),
		Handler: func(_ any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
			request := new(R)
			if err := decode(request); err != nil {
				return nil, err
			}
			return interceptor(ctx, request, info, handler)
		},
	}
}
