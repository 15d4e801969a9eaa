package rpc

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

// All methods of the service for operators require the role root.
func TestOperatorsNeedRoot(t *testing.T) {
	h, _, _ := startGuarded(t, Options{})
	const denied = "etcdserver: permission denied"
	service := upkeeppb.Upkeep_ServiceDesc
	for _, m := range service.Methods {
		// An empty message is a valid request for all methods.
		err := h.conn.Invoke(h.as("ann"), "/"+service.ServiceName+"/"+m.MethodName, &upkeeppb.StatusRequest{}, &upkeeppb.StatusResponse{})
		if message(err) != denied {
			t.Errorf("%s: %v", m.MethodName, err)
		}
	}
	for i := range service.Streams {
		desc := &service.Streams[i]
		stream, err := h.conn.NewStream(h.as("ann"), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/"+service.ServiceName+"/"+desc.StreamName)
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.SendMsg(&upkeeppb.StatusRequest{}) // fails if the server has already refused the call
		if err := stream.RecvMsg(&upkeeppb.StatusResponse{}); message(err) != denied {
			t.Errorf("%s: %v", desc.StreamName, err)
		}
	}
}
