package boot

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
)

// serveQuestions answers the questions of other machines, before this one has started as a member. All other calls fail, and their callers try
// again. The members among the callers are noted. It also confirms the calls of asker. The returned function stops
// the server.
func (n network) serveQuestions(ports []net.Listener, asker joining.Asker,
	answer func(context.Context, string, *peerpb.JoiningQuestion) *peerpb.JoiningAnswer, callers *callers,
) (stop func()) {
	calledBy := func(peerURLs []string) { // a member that was just restored may announce localhost
		callers.note(slices.DeleteFunc(slices.Clone(peerURLs), func(u string) bool { return !n.cfg.ReachesFromOutside(u) }))
	}
	server := newWaitingServer(asker.Transport, calledBy)
	peerpb.RegisterJoiningServer(server, &joining.Service{
		Secret: asker.Secret, Logger: n.logger,
		Answer: func(ctx context.Context, host string, q *peerpb.JoiningQuestion) *peerpb.JoiningAnswer {
			if q.From.ClusterId != 0 {
				calledBy(q.From.PeerUrls)
			}
			return answer(ctx, host, q)
		},
	})
	return n.servePeers(server, ports)
}

// newWaitingServer returns a server that only confirms the calls of probe. It passes the peer URLs of the members whose
// calls it refuses to calledBy.
func newWaitingServer(probe *transport.Transport, calledBy func(peerURLs []string)) *grpc.Server {
	server := grpc.NewServer(
		grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
			calledBy(transport.SenderURLs(call.Context()))
			return status.Error(codes.Unavailable, "this machine has not started as a member yet")
		}),
		grpc.MaxHeaderListSize(transport.MaxHeaderBytes),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	)
	probe.RegisterDialback(server)
	return server
}

// servePeers runs a server on the ports for peers, until stop is called.
func (n network) servePeers(server *grpc.Server, ports []net.Listener) (stop func()) {
	var serving sync.WaitGroup
	for _, l := range ports {
		serving.Go(func() {
			if err := server.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
				n.logger.Error("a listener failed", zap.String("listener", "peer gRPC"), zap.Error(err))
			}
		})
	}
	return func() { server.Stop(); serving.Wait() }
}
