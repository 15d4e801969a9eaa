package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// Errors with which a hello is refused, besides those of checkEnvelope.
var (
	errNoHello  = status.Error(codes.InvalidArgument, "transport: the first message must be a hello")
	errNotReady = status.Error(codes.Unavailable, "transport: member is starting or stopping")
)

// peerURLsKey is the metadata key for the sender's peer URLs.
const peerURLsKey = "peer-urls"

// SenderURLs returns the peer URLs of the member that has opened a stream for raft messages. ctx is the context of the stream.
func SenderURLs(ctx context.Context) []string {
	return metadata.ValueFromIncomingContext(ctx, peerURLsKey)
}

// windowBytes is the amount of data that a peer may send before it is read. The size is fixed, because gRPC would otherwise send a ping for
// nearly every message, to find the best size.
const windowBytes = 8 << 20

// MaxHeaderBytes limits the metadata of a call to a peer port. gRPC would keep 16 MiB for a caller that it has not
// checked yet.
const MaxHeaderBytes = 64 << 10

// NewServer returns a gRPC server with the peer service. It is configured for peers: it accepts large messages and frequent keepalive
// pings, and uses the codec that avoids a copy. It refuses calls that are meant for another member, also those of services that are added later.
func (t *Transport) NewServer(options ...grpc.ServerOption) *grpc.Server {
	options = append([]grpc.ServerOption{
		grpc.ForceServerCodecV2(codec{&t.buffers}),
		experimental.BufferPool(&t.buffers),
		grpc.MaxRecvMsgSize(maxMessageBytes),
		grpc.MaxSendMsgSize(maxMessageBytes),
		grpc.MaxHeaderListSize(MaxHeaderBytes),
		grpc.MaxConcurrentStreams(math.MaxUint32),
		grpc.StaticConnWindowSize(windowBytes), grpc.StaticStreamWindowSize(windowBytes),
		grpc.WaitForHandlers(true), // so that Stop waits for the calls that are inside the node
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: keepaliveInterval / 2, PermitWithoutStream: true,
		}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
	}, options...)
	server := grpc.NewServer(append(t.checking(), options...)...)
	t.Register(server)
	return server
}

// Register adds the peer service to an existing server. A server from NewServer is faster, and also checks the receiver of calls without a hello.
func (t *Transport) Register(server grpc.ServiceRegistrar) {
	peerpb.RegisterPeerServer(server, &service{transport: t})
	t.RegisterDialback(server)
}

// service implements the calls that peers make.
type service struct {
	peerpb.UnimplementedPeerServer
	transport *Transport
}

// checkHello returns an error if greet refuses a hello, or if its sender is excluded.
func (s *service) checkHello(hello *peerpb.Hello) error {
	if err := s.greet(hello); err != nil {
		return err
	}
	return s.transport.excluded(hello.From)
}

// greet returns an error if a hello names another cluster or receiver, or if Config.Admit or Config.Recognize refuses
// it. Otherwise it calls Config.Greeted.
func (s *service) greet(hello *peerpb.Hello) error {
	if hello == nil {
		return errNoHello
	}
	if hello.ClusterId == 0 && s.transport.config.ClusterID != 0 || hello.To == 0 {
		return ErrMemberMismatch // unlike an envelope, a hello must name its receiver
	}
	if err := s.transport.checkEnvelope(envelope{cluster: hello.ClusterId, from: hello.From, to: hello.To}); err != nil {
		return err
	}
	if err := s.transport.admit(hello.From); err != nil {
		return err
	}
	if err := s.recognize(hello); err != nil {
		return err
	}
	if greeted := s.transport.config.Greeted; greeted != nil {
		greeted(hello)
	}
	return nil
}

// recognize returns an error if this member's log has not reached the position that the peer expects. The code is Unavailable, so that the
// peer tries again: the fault is on this side.
func (s *service) recognize(hello *peerpb.Hello) error {
	if s.transport.config.Recognize == nil {
		return nil
	}
	if err := s.transport.config.Recognize(raftnode.Position{Term: hello.LogTerm, Index: hello.LogIndex}); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	return nil
}

// Raft receives the messages of one lane of a peer.
func (s *service) Raft(stream grpc.ClientStreamingServer[peerpb.RaftBatch, peerpb.RaftClosed]) error {
	var batch inBatch
	if err := stream.RecvMsg(&batch); err != nil {
		return err
	}
	from := batch.Hello.GetFrom()
	if err := s.greet(batch.Hello); err != nil {
		return err
	}
	target := s.transport.target.Load()
	if target == nil || s.transport.ctx.Err() != nil {
		return errNotReady
	}
	s.transport.hint(from, SenderURLs(stream.Context()))
	if target.handler == nil {
		return errNotReady
	}
	if err := s.transport.excluded(from); err != nil { // after the hint, without which the peer may be unknown
		return err
	}
	if err := stream.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	if p := s.transport.peer(from); p != nil {
		p.control.expect()
	}
	for {
		err := s.deliver(stream.Context(), target.handler, from, &batch)
		if err == nil {
			batch.bytes = 0
			err = stream.RecvMsg(&batch)
		}
		if err == nil && batch.Hello != nil {
			err = s.recognize(batch.Hello)
		}
		if err == io.EOF {
			return stream.SendAndClose(&peerpb.RaftClosed{})
		}
		if err != nil {
			if stream.Context().Err() == nil { // as in etcd, the end of a connection is no failure of a message
				s.transport.config.Observer.ReceiveFailed(from)
			}
			return err
		}
	}
}

// deliver passes a batch to the node. A sender that was removed from the cluster may not know this yet, and keep its stream open. So
// deliver checks for each batch whether the sender is still admitted. An error ends the stream.
func (s *service) deliver(ctx context.Context, handler raftnode.Handler, from uint64, batch *inBatch) error {
	if err := cmp.Or(s.transport.admit(from), s.transport.excluded(from)); err != nil {
		return err
	}
	if err := batch.unpack(); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	s.transport.config.Observer.Received(from, batch.bytes)
	for i, m := range batch.messages {
		batch.messages[i] = nil
		if err := s.step(ctx, handler, from, m); err != nil {
			return err
		}
	}
	batch.messages = batch.messages[:0]
	return nil
}

// step passes a message to the node. An error ends the stream on which the message arrived.
func (s *service) step(ctx context.Context, handler raftnode.Handler, from uint64, m *raftpb.Message) error {
	if m.GetTo() != s.transport.config.ID || s.transport.muted.Load() {
		return nil
	}
	err := handler.Step(ctx, m)
	switch {
	case errors.Is(err, raftnode.ErrStopped), s.transport.ctx.Err() != nil:
		return errNotReady
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		// Raft may reject a single message, such as a proposal without a leader. The stream stays open.
		s.transport.log.Debug("raft rejected a message", hexField("remote-peer-id", from), zap.Error(err))
	}
	return nil
}

// maxProposalWait limits the time for which a proposal from a member of etcd may block its stream, which also carries responses to
// heartbeats.
const maxProposalWait = 5 * time.Millisecond

// propose passes a proposal from a member of etcd to the node. If the node is overloaded, the proposal is dropped, as etcd does.
func (s *service) propose(ctx context.Context, handler raftnode.Handler, from uint64, m *raftpb.Message) error {
	limited, cancel := context.WithTimeout(ctx, maxProposalWait)
	defer cancel()
	if err := s.step(limited, handler, from, m); err != nil && (limited.Err() == nil || ctx.Err() != nil) {
		return err
	}
	return nil
}

func hexField(name string, id uint64) zap.Field { return zap.String(name, identity.Hex(id)) }

func (s *service) forwarder() (Forwarder, error) {
	if target := s.transport.target.Load(); target != nil && target.forwarder != nil {
		return target.forwarder, nil
	}
	return nil, errNotReady
}

func (s *service) images() (ImageReceiver, error) {
	if target := s.transport.target.Load(); target != nil && target.images != nil {
		return target.images, nil
	}
	return nil, errNotReady
}

func (s *service) RequestImage(ctx context.Context, r *peerpb.ImageRequest) (*peerpb.ImageResponse, error) {
	f, err := s.forwarder()
	if err != nil {
		return nil, err
	}
	if err := s.checkHello(r.Hello); err != nil {
		return nil, err
	}
	return f.RequestImage(ctx, r.Hello.From, r.Image, r.AsApplied)
}

func (s *service) DropImage(_ context.Context, r *peerpb.ImageRequest) (*peerpb.DropImageResponse, error) {
	images, err := s.images()
	if err != nil {
		return nil, err
	}
	if err := s.checkHello(r.Hello); err != nil {
		return nil, err
	}
	s.transport.receiver.drop(r.Image)
	return &peerpb.DropImageResponse{}, images.DropImage(r.Image)
}

// forward passes a request to a method of the forwarder.
func forward[Q, R any](ctx context.Context, s *service, method func(Forwarder, context.Context, Q) (*R, error), request Q) (*R, error) {
	f, err := s.forwarder()
	if err != nil {
		return nil, err
	}
	return method(f, ctx, request)
}

func (s *service) Members(ctx context.Context, r *peerpb.MembersRequest) (*peerpb.MembersResponse, error) {
	return forward(ctx, s, Forwarder.Members, r)
}

func (s *service) LeaseKeepAlive(ctx context.Context, r *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	return forward(ctx, s, Forwarder.LeaseKeepAlive, r)
}

func (s *service) LeaseTimeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	return forward(ctx, s, Forwarder.LeaseTimeToLive, r)
}

func (s *service) MemberPromote(ctx context.Context, r *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	return forward(ctx, s, Forwarder.MemberPromote, r)
}

func (s *service) HashKV(ctx context.Context, r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	return forward(ctx, s, Forwarder.HashKV, r)
}

func (s *service) Readmit(ctx context.Context, r *peerpb.ReadmitRequest) (*peerpb.MembersResponse, error) {
	return forward(ctx, s, Forwarder.Readmit, r)
}

func (s *service) Figures(ctx context.Context, r *schedulepb.FiguresRequest) (*schedulepb.Figures, error) {
	if target := s.transport.target.Load(); target != nil && target.figures != nil {
		if figures := target.figures.Load(); figures != nil {
			return figures, nil
		}
	}
	return forward(ctx, s, Forwarder.Figures, r)
}

func (s *service) Schedule(ctx context.Context, r *peerpb.ScheduleRequest) (*peerpb.ScheduleResponse, error) {
	return forward(ctx, s, Forwarder.Schedule, r)
}

func (s *service) Defragment(ctx context.Context, r *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	return forward(ctx, s, Forwarder.Defragment, r)
}
