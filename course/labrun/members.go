package labrun

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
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

var memberVariable = regexp.MustCompile(`^(url|peer|id|dir)([1-9])$`)

// Variable implements lab.Cluster.
func (r *Runner) Variable(name string) string {
	m := memberVariable.FindStringSubmatch(name)
	if m == nil {
		return ""
	}
	number, _ := strconv.Atoi(m[2])
	member, err := r.member(number)
	if err != nil {
		return ""
	}
	switch m[1] {
	case "url":
		return member.ClientURL
	case "peer":
		return member.PeerURL
	case "dir":
		if dir, err := filepath.Rel(r.Dir, member.DataDir); err == nil && filepath.IsLocal(dir) {
			return filepath.ToSlash(dir) // the shell would remove backslashes
		}
		return filepath.ToSlash(member.DataDir)
	}
	return r.idOf(member.PeerURL)
}

// member returns the member with this number.
func (r *Runner) member(number int) (localcluster.Member, error) {
	for _, m := range r.Cluster.List() {
		if m.Number == number {
			return m, nil
		}
	}
	return localcluster.Member{}, fmt.Errorf("there is no member %d", number)
}

// idOf returns the ID of the member with this peer URL, or "" if it has not joined the cluster. It caches the IDs,
// because the cluster may be unable to answer later.
func (r *Runner) idOf(peerURL string) string {
	r.ids.Lock()
	defer r.ids.Unlock()
	if id := r.ids.byURL[peerURL]; id != "" {
		return id
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	list, err := call(r.Cluster.List()[0], func(conn *grpc.ClientConn) (*pb.MemberListResponse, error) {
		return pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	})
	if err != nil {
		return ""
	}
	r.ids.byURL = map[string]string{}
	for _, m := range list.Members {
		for _, url := range m.PeerURLs {
			r.ids.byURL[url] = strconv.FormatUint(m.ID, 16)
		}
	}
	return r.ids.byURL[peerURL]
}
