package relay

import (
	"context"
	"crypto/tls"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// windowBytes limits the data that a relay reads ahead on a stream, so that the process notices a slow client.
const windowBytes = 256 << 10

// upstream contains the connections from a relay to its process: one for each of Config.Identities, because the
// process takes the name of the user from the certificate of a connection.
type upstream struct {
	identities []tls.Certificate
	conns      []*grpc.ClientConn
}

func dialUpstream(address string, s Config) (upstream, error) {
	u := upstream{identities: s.Identities}
	for i := range max(1, len(u.identities)) {
		security := insecure.NewCredentials()
		if own := s.ClientTLS.Clone(); own != nil {
			own.Certificates = u.identities[i : i+1]
			security = credentials.NewTLS(own)
		}
		conn, err := grpc.NewClient(address, append([]grpc.DialOption{
			grpc.WithTransportCredentials(security),
			grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(16 * windowBytes),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.WaitForReady(true)),
		}, fleet.Nearby...)...)
		if err != nil {
			u.close()
			return upstream{}, err
		}
		u.conns = append(u.conns, conn)
	}
	return u, nil
}

// of returns the connection for a call of a client.
func (u upstream) of(ctx context.Context) *grpc.ClientConn {
	if client, ok := peer.FromContext(ctx); ok {
		info, _ := client.AuthInfo.(credentials.TLSInfo)
		for i, identity := range u.identities {
			if shown := info.State.PeerCertificates; len(shown) > 0 && shown[0].Equal(identity.Leaf) {
				return u.conns[i]
			}
		}
	}
	return u.conns[0]
}

// authenticates reports whether the process has authentication enabled. It asks with a read that needs no majority.
func (u upstream) authenticates() bool {
	ctx, cancel := context.WithTimeout(context.Background(), fleet.LongestChange)
	defer cancel()
	request := &pb.RangeRequest{Key: []byte{0}, Serializable: true, CountOnly: true}
	err := u.conns[0].Invoke(ctx, "/etcdserverpb.KV/Range", request, &pb.RangeResponse{})
	return fleet.NeedsLogin(err)
}

func (u upstream) close() {
	for _, conn := range u.conns {
		conn.Close()
	}
}
