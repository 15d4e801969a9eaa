package compat

import (
	"fmt"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// call is a method of the API, as etcd describes it.
type call struct {
	name    string // "Put"
	path    string // of gRPC, such as "/etcdserverpb.KV/Put"
	http    string // of the JSON gateway, such as "/v3/kv/put"; empty if there is none
	request protoreflect.MessageType
	answer  protoreflect.MessageType
	streams bool // the request or the answer is a stream
}

// allCalls returns every method by its path. For the lock and election services, it uses Upkeep's generated code,
// because etcd's is part of its server.
var allCalls = sync.OnceValue(func() map[string]*call {
	all := map[string]*call{}
	files := []protoreflect.FileDescriptor{
		pb.File_rpc_proto, v3lockpb.File_proto_v3lockpb_v3lock_proto, v3electionpb.File_proto_v3electionpb_v3election_proto,
	}
	for _, file := range files {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				c := describe(service, service.Methods().Get(j))
				all[c.path] = c
			}
		}
	}
	return all
})

func describe(service protoreflect.ServiceDescriptor, m protoreflect.MethodDescriptor) *call {
	c := &call{
		name:    string(m.Name()),
		path:    fmt.Sprintf("/%s/%s", strings.TrimPrefix(string(service.FullName()), "upkeep."), m.Name()),
		request: messageType(m.Input()), answer: messageType(m.Output()),
		streams: m.IsStreamingClient() || m.IsStreamingServer(),
	}
	if proto.HasExtension(m.Options(), annotations.E_Http) {
		c.http = proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule).GetPost()
	} else if strings.HasPrefix(string(service.FullName()), "upkeep.") {
		c.http = strings.ToLower(fmt.Sprintf("/v3/%s/%s", service.Name(), m.Name()))
	}
	return c
}

func messageType(d protoreflect.MessageDescriptor) protoreflect.MessageType {
	t, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		panic(err)
	}
	return t
}

const (
	rangeStream = "/etcdserverpb.KV/RangeStream"
	observe     = "/v3electionpb.Election/Observe"
)

// callsByRequest maps the full name of a request message to its method. RangeStream and Observe are missing, because
// they have the same request messages as Range and Leader. Steps name these two methods by their path.
var callsByRequest = sync.OnceValue(func() map[protoreflect.FullName]*call {
	out := map[protoreflect.FullName]*call{}
	for path, c := range allCalls() {
		if path != rangeStream && path != observe {
			out[c.request.Descriptor().FullName()] = c
		}
	}
	return out
})

// callOf returns the method that a step calls, or nil if its path is unknown.
func callOf(st step) *call {
	if st.method != "" {
		return allCalls()[st.method]
	}
	return callsByRequest()[st.req.ProtoReflect().Descriptor().FullName()]
}
