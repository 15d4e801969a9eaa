package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// During a call, gRPC pings the member. A member answers pings even while it is defragmented. If its machine is down, the pings remain
// unanswered, and the call ends with an error. etcd rejects pings that arrive more often than every five seconds.
const (
	pingInterval = 20 * time.Second
	pingTimeout  = 20 * time.Second
)

// connection is a gRPC client that uses a single network connection. The client closes the network connection only if a call has used it,
// so Close closes both.
type connection struct {
	*grpc.ClientConn
	raw net.Conn
}

func (c connection) Close() {
	c.ClientConn.Close()
	c.raw.Close()
}

// connect returns a connection to the first of a member's client URLs that accepts one. The caller closes it.
func (c *EtcdCaller) connect(ctx context.Context, m membership.Member) (connection, error) {
	first := errors.New("the member has published no client URL")
	for i, text := range m.ClientURLs {
		conn, err := c.dial(ctx, text)
		if err == nil {
			return speak(conn)
		}
		if i == 0 {
			first = fmt.Errorf("%s: %w", text, err)
		}
	}
	return connection{}, first
}

func (c *EtcdCaller) dial(ctx context.Context, text string) (net.Conn, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, err
	}
	network, address := identity.Address(u)
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil || !identity.IsSecure(u) {
		return conn, err
	}
	secure, err := c.Secure(ctx, conn, u)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// speak returns a gRPC client that uses only conn, and never reconnects. gRPC must not repeat a call that has already started.
func speak(conn net.Conn) (connection, error) {
	var used atomic.Bool
	client, err := grpc.NewClient("passthrough:///member",
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			if used.Swap(true) {
				return nil, errors.New("the connection has ended")
			}
			return conn, nil
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // conn already uses TLS if required
		grpc.WithUnaryInterceptor(ByEtcdsName),
		grpc.WithNoProxy(), grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(), grpc.WithIdleTimeout(0),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingTimeout}),
	)
	if err != nil {
		conn.Close()
	}
	return connection{client, conn}, err
}

// ByEtcdsName is an interceptor that removes the prefix "upkeep." from the names of services. Our generated code adds this prefix, but
// etcd's services do not have it.
func ByEtcdsName(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	return invoke(ctx, strings.Replace(method, "/upkeep.etcdserverpb.", "/etcdserverpb.", 1), request, reply, conn, opts...)
}
