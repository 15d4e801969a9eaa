package rpc_test

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// All methods of the service for operators require the role root.
func TestOperatorsNeedRoot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
		ann := h.as("ann")
		const denied = "etcdserver: permission denied"
		service := upkeeppb.Upkeep_ServiceDesc
		for _, m := range service.Methods {
			// An empty message is a valid request for all methods.
			method := "/" + service.ServiceName + "/" + m.MethodName
			err := h.conn.Invoke(ann, method, &upkeeppb.StatusRequest{}, &upkeeppb.StatusResponse{})
			if message(err) != denied {
				t.Errorf("%s: %v", m.MethodName, err)
			}
		}
		for i := range service.Streams {
			desc := &service.Streams[i]
			method := "/" + service.ServiceName + "/" + desc.StreamName
			stream, err := h.conn.NewStream(ann, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
			if err != nil {
				t.Fatal(err)
			}
			_ = stream.SendMsg(&upkeeppb.StatusRequest{}) // fails if the server has already refused the call
			if err := stream.RecvMsg(&upkeeppb.StatusResponse{}); message(err) != denied {
				t.Errorf("%s: %v", desc.StreamName, err)
			}
		}
	})
}
