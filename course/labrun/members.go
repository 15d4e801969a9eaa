package labrun

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// MakeFirstLead transfers leadership to member 1, so that the text of a lab can rely on it.
func (r *Runner) MakeFirstLead(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	first := r.Cluster.List()[0]
	for {
		status, err := call(first, func(conn *grpc.ClientConn) (*pb.StatusResponse, error) {
			return pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		})
		if err == nil && status.Leader == status.Header.MemberId {
			return nil
		}
		if err == nil && status.Leader != 0 {
			err = r.moveLeader(ctx, status.Leader, status.Header.MemberId)
		}
		if routine.Sleep(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("%s did not become the leader: %w", first.Name, errors.Join(err, ctx.Err()))
		}
	}
}

func (r *Runner) moveLeader(ctx context.Context, from, to uint64) error {
	list, err := call(r.Cluster.List()[0], func(conn *grpc.ClientConn) (*pb.MemberListResponse, error) {
		return pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	})
	if err != nil {
		return err
	}
	for _, m := range list.Members {
		at := slices.IndexFunc(r.Cluster.List(), func(other localcluster.Member) bool { return slices.Contains(m.PeerURLs, other.PeerURL) })
		if m.ID == from && at >= 0 {
			_, err := call(r.Cluster.List()[at], func(conn *grpc.ClientConn) (*pb.MoveLeaderResponse, error) {
				return pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: to})
			})
			return err
		}
	}
	return nil
}

// call connects to a member, calls f with the connection, and closes it.
func call[R any](m localcluster.Member, f func(*grpc.ClientConn) (R, error)) (response R, err error) {
	conn, err := m.Dial()
	if err != nil {
		return response, err
	}
	defer conn.Close()
	return f(conn)
}
