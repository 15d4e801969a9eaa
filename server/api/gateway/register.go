package gateway

import (
	"context"
	"errors"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	kvgw "github.com/upkeep-kv/upkeep/proto/gateway/etcdserverpb"
	operationsgw "github.com/upkeep-kv/upkeep/proto/gateway/gatewaypb"
	inspectgw "github.com/upkeep-kv/upkeep/proto/gateway/inspectpb"
	upkeepgw "github.com/upkeep-kv/upkeep/proto/gateway/upkeeppb"
	electiongw "github.com/upkeep-kv/upkeep/proto/gateway/v3electionpb"
	lockgw "github.com/upkeep-kv/upkeep/proto/gateway/v3lockpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// register adds the handlers of all services. For a service that the gRPC server does not have, clients get status 501 with code 12
// (Unimplemented).
func register(mux *runtime.ServeMux, conn grpc.ClientConnInterface) error {
	ctx, ops := context.Background(), operations{mux: mux, maintenance: pb.NewMaintenanceClient(conn)}
	return errors.Join(
		kvgw.RegisterKVHandlerClient(ctx, mux, pb.NewKVClient(conn)),
		kvgw.RegisterWatchHandlerClient(ctx, mux, pb.NewWatchClient(conn)),
		kvgw.RegisterLeaseHandlerClient(ctx, mux, pb.NewLeaseClient(conn)),
		kvgw.RegisterClusterHandlerClient(ctx, mux, pb.NewClusterClient(conn)),
		kvgw.RegisterMaintenanceHandlerClient(ctx, mux, pb.NewMaintenanceClient(conn)),
		kvgw.RegisterAuthHandlerClient(ctx, mux, pb.NewAuthClient(conn)),
		lockgw.RegisterLockHandlerClient(ctx, mux, v3lockpb.NewLockClient(conn)),
		electiongw.RegisterElectionHandlerClient(ctx, mux, v3electionpb.NewElectionClient(conn)),
		upkeepgw.RegisterUpkeepHandlerClient(ctx, mux, upkeeppb.NewUpkeepClient(conn)),
		inspectgw.RegisterInspectHandlerClient(ctx, mux, inspectpb.NewInspectClient(conn)),
		operationsgw.RegisterOperationsHandlerClient(ctx, mux, ops),
		// These handlers replace the generated ones, which would wrap a snapshot in JSON, and hold a whole range in memory.
		mux.HandlePath("POST", savePath, ops.save),
		mux.HandlePath("POST", rangePath, ranges{mux, pb.NewKVClient(conn)}.serve),
	)
}

// etcdNames calls etcd's services by their original names, which differ from those in our generated code. Other clients
// use the original names too. So the calls of the gateway have the same names in metrics and logs as theirs.
type etcdNames struct{ grpc.ClientConnInterface }

func (c etcdNames) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(ctx, etcdName(method), args, reply, opts...)
}

func (c etcdNames) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.ClientConnInterface.NewStream(ctx, desc, etcdName(method), opts...)
}

func etcdName(method string) string {
	for _, name := range []string{"etcdserverpb.", "v3lockpb.", "v3electionpb."} {
		if rest, ok := strings.CutPrefix(method, "/upkeep."); ok && strings.HasPrefix(rest, name) {
			return "/" + rest
		}
	}
	return method
}
