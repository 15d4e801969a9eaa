package rpc

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"
	"time"
	"unicode/utf8"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/internal/grpcserver"
)

// Metadata keys that clients send.
const (
	metaRequireLeader    = "hasleader"
	metaClientAPIVersion = "client-api-version"
)

// interceptors process every call. They notify the observer, check the metadata, and convert errors to statuses.
type interceptors struct {
	state    State
	observer Observer
	logger   *zap.Logger
	warn     time.Duration // unary calls that take longer are logged; a negative value disables this
	leader   *leaderWatch
	leaving  context.Context          // Options.Leaving
	outlasts func(method string) bool // Options.OutlastsLeaving
	callers  callers
	start    startGate
}

func newInterceptors(deps Deps, who callers, opts Options) *interceptors {
	return &interceptors{
		state:    deps.State,
		observer: deps.Observer,
		logger:   deps.Logger,
		warn:     opts.WarnUnaryDuration,
		leader:   newLeaderWatch(deps.State.HasLeader, opts.ElectionTimeout),
		leaving:  opts.Leaving,
		outlasts: opts.OutlastsLeaving,
		callers:  who,
		start:    startGate{ready: opts.Ready, patience: opts.ElectionTimeout},
	}
}

func (i *interceptors) unary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	// grpc.Method returns the name that the client has used. info.FullMethod always contains our generated name.
	name, ok := grpc.Method(ctx)
	if !ok {
		name = info.FullMethod
	}
	call := i.begin("unary", name)
	call.received()
	resp, err := i.guardedUnary(ctx, req, name, handler)
	err = Status(err)
	if err == nil {
		call.sent()
	}
	took := call.end(err)
	if i.warn >= 0 && took > i.warn {
		i.reportSlow(ctx, &call, took, req, resp)
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func (i *interceptors) guardedUnary(ctx context.Context, req any, name string, handler grpc.UnaryHandler) (any, error) {
	if err := i.start.await(ctx, name); err != nil {
		return nil, err
	}
	if i.state.IsLearner() && !learnerServes(req) && !isOfMember(name) {
		return nil, ErrLearner
	}
	if err := i.checkMetadata(ctx, "unary"); err != nil {
		return nil, err
	}
	if err := i.checkOperator(ctx, name); err != nil {
		return nil, err
	}
	ctx, leave := i.untilLeaving(ctx, name)
	defer leave()
	resp, err := handler(ctx, req)
	return resp, cutShort(ctx, err)
}

func (i *interceptors) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	call := i.begin(streamKind(info), info.FullMethod)
	err := Status(i.guardedStream(srv, stream, info, &call, handler))
	call.end(err)
	return err
}

func (i *interceptors) guardedStream(
	srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, call *call, handler grpc.StreamHandler,
) error {
	ctx := stream.Context()
	if err := i.start.await(ctx, info.FullMethod); err != nil {
		return err
	}
	if i.state.IsLearner() && !strings.HasSuffix(info.FullMethod, ".Maintenance/Snapshot") && !isOfMember(info.FullMethod) {
		return ErrLearner
	}
	if err := i.checkMetadata(ctx, "stream"); err != nil {
		return err
	}
	if err := i.checkOperator(ctx, info.FullMethod); err != nil {
		return err
	}
	ctx, leave := i.untilLeaving(ctx, info.FullMethod)
	defer leave()
	if requiresLeader(ctx) {
		var leaveLeader func()
		ctx, leaveLeader = i.leader.join(ctx)
		defer leaveLeader()
	}
	return cutShort(ctx, handler(srv, &framedStream{ServerStream: stream, ctx: ctx, call: call}))
}

// operatorMethods is the prefix of the methods of the service Upkeep.
var operatorMethods = "/" + upkeeppb.Upkeep_ServiceDesc.ServiceName + "/"

// checkOperator returns an error if the method belongs to the service Upkeep, which is for
// operators, and the caller does not have the role root.
func (i *interceptors) checkOperator(ctx context.Context, method string) error {
	if !strings.HasPrefix(method, operatorMethods) {
		return nil
	}
	return i.callers.requireRoot(ctx)
}

// untilLeaving returns the context for a call, and a function that must be called when the call has ended. If calls of the
// method may last for a long time (see isLongLived), the context is also canceled when the server is about to stop.
func (i *interceptors) untilLeaving(ctx context.Context, method string) (context.Context, func()) {
	if i.leaving == nil || !isLongLived(method) || i.outlasts != nil && i.outlasts(method) {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	forget := context.AfterFunc(i.leaving, func() { cancel(raftnode.ErrStopped) })
	return ctx, func() {
		forget()
		cancel(nil)
	}
}

// isLongLived reports whether calls of a method may last indefinitely: until the client ends them, as in a watch, or until another client
// releases a lock.
func isLongLived(method string) bool {
	switch path.Base(method) {
	case "Watch", "LeaseKeepAlive", "Observe", "Lock", "Campaign", "Follow", "Progress":
		return true
	}
	return false
}

// cutShort returns the error for the client after a handler has returned err. If the server has canceled the call, the
// client gets the reason for the cancellation, and otherwise err itself.
func cutShort(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); errors.Is(cause, raftnode.ErrNoLeader) || errors.Is(cause, raftnode.ErrStopped) {
		return cause
	}
	return err
}

// checkMetadata reports the client's API version to the observer. It returns an error if the client requires a leader and there is none.
func (i *interceptors) checkMetadata(ctx context.Context, kind string) error {
	version := "unknown"
	if values := grpcserver.Metadata(ctx, metaClientAPIVersion); len(values) > 0 {
		version = values[0]
		if !utf8.ValidString(version) {
			return ErrInvalidClientAPIVersion
		}
	}
	if i.observer.ClientRequest != nil {
		i.observer.ClientRequest(kind, version)
	}
	if requiresLeader(ctx) && !i.state.HasLeader() {
		return raftnode.ErrNoLeader
	}
	return nil
}

func requiresLeader(ctx context.Context) bool {
	values := grpcserver.Metadata(ctx, metaRequireLeader)
	return len(values) > 0 && values[0] == "true"
}

// learnerServes reports whether a learner serves a unary request. Like a learner of etcd, it serves its status and serializable reads. It also
// serves the member list, which clients use to find the other members, and logins, without which it could not serve reads of these users.
func learnerServes(req any) bool {
	switch r := req.(type) {
	case *pb.StatusRequest, *pb.MemberListRequest, *pb.AuthenticateRequest:
		return true
	case *pb.RangeRequest:
		return r.Serializable
	}
	return false
}

// isOfMember reports whether a method belongs to reflection or to health checks, or shows the internal state of this member.
// These methods work in any state of the member.
func isOfMember(name string) bool {
	return strings.HasPrefix(name, "/grpc.reflection.") || strings.HasPrefix(name, "/grpc.health.") || strings.HasPrefix(name, "/upkeep.inspect.")
}

func streamKind(info *grpc.StreamServerInfo) string {
	switch {
	case info.IsClientStream && info.IsServerStream:
		return "bidi_stream"
	case info.IsClientStream:
		return "client_stream"
	default:
		return "server_stream"
	}
}

// reportSlow logs a slow unary call, without keys and values.
func (i *interceptors) reportSlow(ctx context.Context, call *call, took time.Duration, req, resp any) {
	if i.observer.SlowUnary != nil {
		i.observer.SlowUnary(call.service, call.method, took)
	}
	i.logger.Warn("request stats",
		zap.Time("start time", call.start),
		zap.Duration("time spent", took),
		zap.String("remote", cmp.Or(addressOf(ctx), "unknown")),
		zap.String("response type", "/"+call.service+"/"+call.method),
		zap.Int("request size", sizeOf(req)),
		zap.Int("response size", sizeOf(resp)),
	)
}

func sizeOf(message any) int {
	switch m := message.(type) {
	case vtMessage:
		return m.SizeVT()
	case proto.Message:
		return proto.Size(m)
	}
	return -1
}

// call represents a gRPC call, and notifies the observer of its start, its messages and its end.
type call struct {
	observer              *Observer
	kind, service, method string
	start                 time.Time
}

func (i *interceptors) begin(kind, fullMethod string) call {
	service, method, _ := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
	c := call{observer: &i.observer, kind: kind, service: service, method: method, start: time.Now()}
	if c.observer.Started != nil {
		c.observer.Started(kind, service, method)
	}
	return c
}

func (c *call) received() {
	if c.observer.Received != nil {
		c.observer.Received(c.kind, c.service, c.method)
	}
}

func (c *call) sent() {
	if c.observer.Sent != nil {
		c.observer.Sent(c.kind, c.service, c.method)
	}
}

func (c *call) end(err error) time.Duration {
	took := time.Since(c.start)
	if c.observer.Handled != nil {
		c.observer.Handled(c.kind, c.service, c.method, status.Code(err), took)
	}
	return took
}

// framedStream is the stream that handlers receive. It reports its messages to the observer, and the server can cancel
// its context.
type framedStream struct {
	grpc.ServerStream
	ctx  context.Context
	call *call
}

func (s *framedStream) Context() context.Context { return s.ctx }

func (s *framedStream) SendMsg(m any) error {
	err := s.ServerStream.SendMsg(m)
	if err == nil {
		s.call.sent()
	}
	return err
}

func (s *framedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil {
		s.call.received()
	}
	return err
}
