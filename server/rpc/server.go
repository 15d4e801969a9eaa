package rpc

import (
	"math"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"github.com/upkeep-kv/upkeep/internal/shape"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// grpcOverheadBytes is the maximum size of a gRPC message in addition to the command that it contains.
const grpcOverheadBytes = 512 << 10

// MaxMessageBytes returns the maximum size of a received message, given the maximum size of a request.
func MaxMessageBytes(maxRequestBytes int) int { return maxRequestBytes + grpcOverheadBytes }

// Default values of Options.
const (
	defaultMaxRequestBytes   = 1536 << 10
	defaultMaxTxnOps         = 128
	defaultKeepAliveMinTime  = 5 * time.Second
	defaultKeepAliveInterval = 2 * time.Hour
	defaultKeepAliveTimeout  = 20 * time.Second
	defaultElectionTimeout   = time.Second
	defaultWarnUnaryDuration = 300 * time.Millisecond
)

func (o Options) withDefaults() Options {
	setDefault(&o.MaxRequestBytes, defaultMaxRequestBytes)
	setDefault(&o.MaxTxnOps, defaultMaxTxnOps)
	setDefault(&o.MaxConcurrentStreams, math.MaxUint32)
	setDefault(&o.KeepAliveMinTime, defaultKeepAliveMinTime)
	setDefault(&o.KeepAliveInterval, defaultKeepAliveInterval)
	setDefault(&o.KeepAliveTimeout, defaultKeepAliveTimeout)
	setDefault(&o.ElectionTimeout, defaultElectionTimeout)
	setDefault(&o.WarnUnaryDuration, defaultWarnUnaryDuration)
	return o
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// service contains the dependencies and options that all services use.
type service struct {
	Deps
	callers
	log   clientLog // the value of Deps.Proposer, for methods that call its steps one by one
	opts  Options
	codec codec
}

func newService(deps Deps, opts Options) service {
	opts = opts.withDefaults()
	if deps.Logger == nil {
		deps.Logger = zap.NewNop()
	}
	if deps.Auth == nil {
		deps.Auth = openToAll{}
	}
	who := callers{auth: deps.Auth, certificates: opts.CertificateUsers}
	log := clientLog{log: deps.Proposer, limits: deps.Limits, writers: deps.Writers, callers: who, headers: deps.Headers}
	deps.Proposer = log
	s := service{Deps: deps, callers: who, log: log, opts: opts, codec: newCodec(deps.Observer)}
	s.codec.limits = shape.ForRequests(opts.MaxTxnOps)
	return s
}

// register adds all services to a server.
func (s service) register(server reflection.GRPCServer) {
	keys, leases := &kvService{service: s}, &leaseService{service: s}
	registerBoth(server, kvDescription(keys), keys)
	registerBoth(server, &pb.Watch_ServiceDesc, &watchService{service: s, ids: newWatchIDs()})
	registerBoth(server, &pb.Lease_ServiceDesc, leases)
	line := queue{kv: keys, leases: leases, watches: s.Watches}
	registerBoth(server, &v3lockpb.Lock_ServiceDesc, &lockService{queue: line})
	registerBoth(server, &v3electionpb.Election_ServiceDesc, &electionService{queue: line})
	registerBoth(server, &pb.Cluster_ServiceDesc, &clusterService{service: s})
	registerBoth(server, &pb.Auth_ServiceDesc, &authService{service: s})
	// gRPC's health service has a status for each service name. We use only the name "", which stands for the whole server. Its
	// status is SERVING from the start.
	alive := health.NewServer()
	healthpb.RegisterHealthServer(server, alive)
	registerBoth(server, &pb.Maintenance_ServiceDesc, &maintenanceService{service: s, setHealth: alive.SetServingStatus})
	upkeeppb.RegisterUpkeepServer(server, &upkeepService{service: s})
	inspectpb.RegisterInspectServer(server, &inspectService{service: s})
	registerReflection(server)
}

// header completes the header of a response: it sets all fields except the revision, which must already be set. It returns h.
func (s *service) header(h *pb.ResponseHeader) *pb.ResponseHeader { return complete(h, s.Headers) }

// completer is implemented by Headers that can complete a header without allocating another one.
type completer interface{ CompleteHeader(h *pb.ResponseHeader) }

// complete sets all fields of h except the revision, and returns h.
func complete(h *pb.ResponseHeader, from Headers) *pb.ResponseHeader {
	if c, ok := from.(completer); ok {
		c.CompleteHeader(h)
		return h
	}
	now := from.Header()
	h.ClusterId, h.MemberId, h.RaftTerm = now.ClusterId, now.MemberId, now.RaftTerm
	return h
}
