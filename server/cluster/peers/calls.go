package peers

import (
	"context"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"google.golang.org/grpc"
)

// ReachTimeout is how long to wait for a peer's answer. It is short because members that start at the same time cannot answer yet: they
// wait for each other.
const ReachTimeout = 2 * time.Second

// Connector returns connections to other members. *transport.Transport implements it.
type Connector interface {
	Conn(id uint64) (grpc.ClientConnInterface, error)
}

// Reach calls a peer, and returns an error if it does not answer within ReachTimeout.
func Reach(ctx context.Context, through Connector, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, ReachTimeout)
	defer cancel()
	conn, err := through.Conn(id)
	if err != nil {
		return err
	}
	_, err = peerpb.NewPeerClient(conn).Members(ctx, &peerpb.MembersRequest{})
	return err
}

// HashKV returns a peer's HashKV at a revision. 0 means the latest revision of the peer.
func HashKV(ctx context.Context, through Connector, id uint64, rev int64) (*pb.HashKVResponse, error) {
	conn, err := through.Conn(id)
	if err != nil {
		return nil, err
	}
	return peerpb.NewPeerClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: rev})
}
