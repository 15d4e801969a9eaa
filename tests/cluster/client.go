package cluster

import (
	"context"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Endpoints returns the client URLs of all members.
func (c *Cluster) Endpoints() []string { return endpoints(c.members) }

func endpoints(members []*Member) []string {
	var out []string
	for _, m := range members {
		out = append(out, m.ClientURL())
	}
	return out
}

// NewClient returns a new client of all members, like that of a service in production: when a member fails, the client
// continues with another one. It is closed when the test ends. Members that are added later are not among its endpoints.
func (c *Cluster) NewClient() *clientv3.Client {
	c.t.Helper()
	c.mustBeInBubble()
	client := c.newClient(c.members...)
	c.t.Cleanup(func() { client.Close() })
	return client
}

// ClientConfig returns the configuration that NewClient uses, for a program under test that creates its client itself.
func (c *Cluster) ClientConfig() clientv3.Config { return c.clientConfig(c.members) }

func (c *Cluster) clientConfig(members []*Member) clientv3.Config {
	cfg := c.created[0].ClientConfig()
	cfg.Endpoints = endpoints(members)
	cfg.DialOptions = append(cfg.DialOptions, grpc.WithChainUnaryInterceptor(c.checkUnary), grpc.WithChainStreamInterceptor(c.checkStream))
	return cfg
}

func (c *Cluster) newClient(members ...*Member) (client *clientv3.Client) {
	c.t.Helper()
	var err error
	c.labelled(func() { client, err = clientv3.New(c.clientConfig(members)) })
	if err != nil {
		c.t.Fatalf("cluster: client of %s: %v", strings.Join(endpoints(members), ", "), err)
	}
	return client
}

// checkUnary makes a unary call fail if it comes from inside a bubble and the cluster was started outside. See
// mustBeInBubble for the reason.
func (c *Cluster) checkUnary(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if err := c.refuseBubble(); err != nil {
		return err
	}
	return call(ctx, method, req, reply, conn, opts...)
}

// checkStream is like checkUnary, for streams.
func (c *Cluster) checkStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.refuseBubble(); err != nil {
		return nil, err
	}
	return open(ctx, desc, conn, method, opts...)
}

func (c *Cluster) refuseBubble() error {
	if !c.virtual && inYoungBubble() {
		return status.Error(codes.FailedPrecondition, startedOutside)
	}
	return nil
}
