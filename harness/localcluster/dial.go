package localcluster

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
)

// Dial connects to a member's API.
func (m Member) Dial() (*grpc.ClientConn, error) {
	return dial(strings.TrimPrefix(m.ClientURL, "http://"), nil)
}

// DialServing connects to the first member that serves clients and is not cut off, or else to the first member.
func (c *Cluster) DialServing(ctx context.Context) (*grpc.ClientConn, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	return DialServing(members, c.config.Engine.ClientTLS)
}

// DialServing is like the method of Cluster, for the members of a cluster in another process. config may be nil.
func DialServing(members []control.Member, config *tls.Config) (*grpc.ClientConn, error) {
	at := slices.IndexFunc(members, func(m control.Member) bool { return m.State == "serving" && !m.Cut })
	_, address, _ := strings.Cut(members[max(at, 0)].ClientURL, "://")
	return dial(address, config)
}

// dial returns a connection to a member.
func dial(address string, config *tls.Config, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	options = append(options, grpc.WithTransportCredentials(security), grpc.WithNoProxy(),
		grpc.WithUnaryInterceptor(peers.ByEtcdsName))
	return grpc.NewClient(address, options...)
}
