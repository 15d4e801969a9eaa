package rpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
)

// wantsMarks reports whether the caller has asked for the marks of commands; see package cmdline. All other callers
// get plain text.
func wantsMarks(ctx context.Context) bool { return len(grpcserver.Metadata(ctx, cmdline.MarksKey)) > 0 }

// errorFor returns a status in the form that the caller has asked for.
func errorFor(ctx context.Context, err error) error {
	s := status.Convert(err)
	if cmdline.Plain(s.Message()) == s.Message() || wantsMarks(ctx) {
		return err
	}
	plain := s.Proto()
	plain.Message = cmdline.Plain(plain.Message)
	return status.ErrorProto(plain)
}

// responseFor returns a response in the form that the caller has asked for. Of etcd's responses, only the status has
// commands.
func responseFor(ctx context.Context, method string, resp any) any {
	_, isStatus := resp.(*pb.StatusResponse)
	if (isStatus || isForOperators(method)) && !wantsMarks(ctx) {
		return cmdline.PlainMessage(resp.(proto.Message))
	}
	return resp
}

// plainStream sends its messages without marks.
type plainStream struct{ grpc.ServerStream }

func (s plainStream) SendMsg(m any) error {
	return s.ServerStream.SendMsg(cmdline.PlainMessage(m.(proto.Message)))
}
