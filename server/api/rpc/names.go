package rpc

import (
	"errors"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// ownPrefix is the prefix that our protobuf packages have in addition to etcd's name. For example,
// upkeep.etcdserverpb.KV corresponds to etcdserverpb.KV.
const ownPrefix = "upkeep."

// registerBoth registers impl under our own service name, which is in the generated descriptor, and under etcd's
// name. The encoded messages are the same for both.
func registerBoth(s grpc.ServiceRegistrar, desc *grpc.ServiceDesc, impl any) {
	s.RegisterService(desc, impl)
	etcd := *desc
	etcd.ServiceName = strings.TrimPrefix(desc.ServiceName, ownPrefix)
	s.RegisterService(&etcd, impl)
}

// IsAlias reports whether service is our own name for a service that is also served under etcd's name.
func IsAlias(service string, served map[string]grpc.ServiceInfo) bool {
	etcdName, own := strings.CutPrefix(service, ownPrefix)
	_, both := served[etcdName]
	return own && both
}

// registerReflection allows tools such as grpcurl to list and describe the services, under both names.
func registerReflection(s reflection.GRPCServer) {
	opts := reflection.ServerOptions{Services: s, DescriptorResolver: theResolver}
	reflectionv1.RegisterServerReflectionServer(s, reflection.NewServerV1(opts))
	reflectionv1alpha.RegisterServerReflectionServer(s, reflection.NewServer(opts))
}

// resolver resolves etcd's names to renamed copies of our descriptors. For other names, it uses the global registry.
// The copies are not in that registry: if a program also links etcd's client, the registry already contains the
// original files, and registering a file name twice is an error.
type resolver func() (*protoregistry.Files, error)

// theResolver creates the copies at the first request for reflection. Few clients use it, and creating them earlier would account
// for a twentieth of the time that a server takes to start.
var theResolver resolver = sync.OnceValues(func() (*protoregistry.Files, error) {
	copies := new(protoregistry.Files)
	return copies, errors.Join(addRenamed(copies, pb.File_proto_etcdserverpb_rpc_proto),
		addRenamed(copies, v3lockpb.File_proto_v3lockpb_v3lock_proto), addRenamed(copies, v3electionpb.File_proto_v3electionpb_v3election_proto))
})

// addRenamed adds a renamed copy of a file. If the file imports other files of ours, it adds copies of these first.
func addRenamed(copies *protoregistry.Files, file protoreflect.FileDescriptor) error {
	if !strings.HasPrefix(string(file.Package()), ownPrefix) {
		return nil
	}
	for i := range file.Imports().Len() {
		if err := addRenamed(copies, file.Imports().Get(i).FileDescriptor); err != nil {
			return err
		}
	}
	renamed := renameFile(protodesc.ToFileDescriptorProto(file))
	if _, err := copies.FindFileByPath(renamed.GetName()); err == nil {
		return nil
	}
	made, err := protodesc.NewFile(renamed, resolver(func() (*protoregistry.Files, error) { return copies, nil }))
	if err != nil {
		return err
	}
	return copies.RegisterFile(made)
}

func (r resolver) FindFileByPath(path string) (protoreflect.FileDescriptor, error) {
	copies, err := r()
	if err != nil {
		return nil, err
	}
	if file, err := copies.FindFileByPath(path); err == nil {
		return file, nil
	}
	return protoregistry.GlobalFiles.FindFileByPath(path)
}

func (r resolver) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	copies, err := r()
	if err != nil {
		return nil, err
	}
	if desc, err := copies.FindDescriptorByName(name); err == nil {
		return desc, nil
	}
	return protoregistry.GlobalFiles.FindDescriptorByName(name)
}

// renameFile removes our prefix from the package and from all references to our types, and our folder from
// the file names. It modifies and returns file.
func renameFile(file *descriptorpb.FileDescriptorProto) *descriptorpb.FileDescriptorProto {
	file.Name = proto.String(renamePath(file.GetName()))
	file.Package = proto.String(strings.TrimPrefix(file.GetPackage(), ownPrefix))
	for i, path := range file.Dependency {
		file.Dependency[i] = renamePath(path)
	}
	for _, message := range file.MessageType {
		renameMessage(message)
	}
	for _, service := range file.Service {
		for _, method := range service.Method {
			method.InputType = renameType(method.InputType)
			method.OutputType = renameType(method.OutputType)
		}
	}
	return file
}

func renameMessage(message *descriptorpb.DescriptorProto) {
	for _, field := range message.Field {
		field.TypeName = renameType(field.TypeName)
	}
	for _, nested := range message.NestedType {
		renameMessage(nested)
	}
}

func renameType(name *string) *string {
	if name == nil {
		return nil
	}
	return proto.String(strings.Replace(*name, "."+ownPrefix, ".", 1))
}

func renamePath(path string) string { return strings.TrimPrefix(path, "proto/") }
