package localcluster

import (
	"crypto/tls"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/upkeep-kv/upkeep/server/etcdmembers"
)

// Dial connects to a member's API.
func (m Member) Dial() (*grpc.ClientConn, error) {
	return dial(strings.TrimPrefix(m.ClientURL, "http://"), nil)
}

// dial returns a connection to a member.
func dial(address string, config *tls.Config, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	options = append(options, grpc.WithTransportCredentials(security), grpc.WithNoProxy(), grpc.WithUnaryInterceptor(etcdmembers.ByEtcdsName))
	return grpc.NewClient(address, options...)
}
