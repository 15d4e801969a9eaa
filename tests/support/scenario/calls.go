package scenario

import (
	"fmt"
	"strings"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// This file has the probe that makes any call of the API.

// api is a package of services.
type api struct {
	name string // as etcd calls it
	file protoreflect.FileDescriptor
}

// apiOf returns the package of a method such as "KV/Put".
func apiOf(method string) api {
	switch service, _, _ := strings.Cut(method, "/"); service {
	case "Lock":
		return api{"v3lockpb", v3lockpb.File_proto_v3lockpb_v3lock_proto}
	case "Election":
		return api{"v3electionpb", v3electionpb.File_proto_v3electionpb_v3election_proto}
	case "Health":
		return api{"grpc.health.v1", healthpb.File_grpc_health_v1_health_proto}
	}
	return api{"etcdserverpb", pb.File_proto_etcdserverpb_rpc_proto}
}

// messagesOf returns the request that words describe, and an empty response.
func messagesOf(method string, words []string) (request, response proto.Message, err error) {
	serviceName, name, _ := strings.Cut(method, "/")
	service := apiOf(method).file.Services().ByName(protoreflect.Name(serviceName))
	if service == nil || service.Methods().ByName(protoreflect.Name(name)) == nil {
		return nil, nil, invalid("the API has no method %s", method)
	}
	described := service.Methods().ByName(protoreflect.Name(name))
	request = newMessage(described.Input())
	if err := prototext.Unmarshal([]byte(strings.Join(words, " ")), request); err != nil {
		return nil, nil, invalid("%v", err)
	}
	return request, newMessage(described.Output()), nil
}

func newMessage(described protoreflect.MessageDescriptor) proto.Message {
	kind, _ := protoregistry.GlobalTypes.FindMessageByName(described.FullName()) // generated code registers its types
	return kind.New().Interface()
}

func (c Client) callText(method string, words []string) (string, error) {
	request, response, err := messagesOf(method, words)
	if err != nil {
		return "", err
	}
	if err := c.Call(method, request, response); err != nil {
		return "", err
	}
	return c.show(response)
}

// show describes a response. Except for a watch, it shows only the field that the step selects.
func (c Client) show(response proto.Message) (string, error) {
	if r, ok := response.(*pb.WatchResponse); ok {
		return describeWatch(r), nil
	}
	path := c.step.value("show")
	if path == "" {
		return OK, nil
	}
	value := protoreflect.ValueOfMessage(response.ProtoReflect())
	for name := range strings.SplitSeq(path, ".") {
		if list, ok := value.Interface().(protoreflect.List); ok && list.Len() > 0 {
			value = list.Get(0)
		}
		message, ok := value.Interface().(protoreflect.Message)
		if !ok || message.Descriptor().Fields().ByTextName(name) == nil {
			return "", invalid("the response has no field %s", path)
		}
		value = message.Get(message.Descriptor().Fields().ByTextName(name))
	}
	c.store(c.step.value("as"), value.String())
	return fmt.Sprintf("%s: %v", path, value), nil
}
