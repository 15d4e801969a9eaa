package rpc

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// kvDescription returns the generated description of the service KV, but replaces the handlers of methods whose responses may be large. The
// generated handlers can return only protobuf messages. Ours return types that only our codec can encode (encodedRange, reserved).
func kvDescription(s *kvService) *grpc.ServiceDesc {
	desc := pb.KV_ServiceDesc
	desc.Methods = append([]grpc.MethodDesc(nil), desc.Methods...)
	for i := range desc.Methods {
		switch m := &desc.Methods[i]; m.MethodName {
		case "Range":
			m.Handler = answering(s, pb.KV_Range_FullMethodName, s.answerRange)
		case "Put":
			m.Handler = answering(s, pb.KV_Put_FullMethodName, s.answerPut)
		case "Txn":
			m.Handler = answering(s, pb.KV_Txn_FullMethodName, s.answerTxn)
		case "DeleteRange":
			m.Handler = answering(s, pb.KV_DeleteRange_FullMethodName, s.answerDeleteRange)
		}
	}
	return &desc
}

// answering returns a handler for a unary method.
func answering[R any](s *kvService, name string, answer func(context.Context, *R) (any, error)) grpc.MethodHandler {
	info := &grpc.UnaryServerInfo{Server: s, FullMethod: name}
	handler := func(ctx context.Context, request any) (any, error) { return answer(ctx, request.(*R)) }
	return func(_ any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		request := new(R)
		if err := decode(request); err != nil {
			return nil, err
		}
		return interceptor(ctx, request, info, handler)
	}
}
