package command

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

const missingMajority = "there is no leader and writes fail, because m1 reaches 1 of 3 voters and 2 are needed: start m2 and m3"

// lonely is a member that has lost the others. It answers only questions about its own state.
type lonely struct {
	upkeeppb.UnimplementedUpkeepServer
	asked chan struct{} // receives a value for each call of Status, unless it is full
}

func (l lonely) Status(context.Context, *upkeeppb.StatusRequest) (*upkeeppb.StatusResponse, error) {
	select {
	case l.asked <- struct{}{}:
	default:
	}
	const unrelated = "a restore from /backups would ask which cluster is meant: this cluster writes branch 5f0c81"
	return &upkeeppb.StatusResponse{
		Problems:     []string{unrelated, missingMajority},
		ProblemKinds: []upkeeppb.ProblemKind{upkeeppb.ProblemKind_WARNING, upkeeppb.ProblemKind_OBSTACLE},
	}, nil
}

func (lonely) Limits(ctx context.Context, _ *upkeeppb.LimitsRequest) (*upkeeppb.LimitsResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (lonely) Pause(context.Context, *upkeeppb.PauseRequest) (*upkeeppb.PauseResponse, error) {
	return nil, rpctypes.ErrGRPCTimeout
}

// maintained answers calls to etcd's maintenance service.
type maintained struct {
	pb.UnimplementedMaintenanceServer
	leader uint64
}

func (m maintained) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: &pb.ResponseHeader{MemberId: 1}, Leader: m.leader}, nil
}

func (m maintained) MoveLeader(context.Context, *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	return &pb.MoveLeaderResponse{Header: &pb.ResponseHeader{MemberId: 1}}, nil
}

// electing is a member that grants no lease before it was asked for its problems. Then it returns an error, which ends the
// command.
type electing struct {
	pb.UnimplementedLeaseServer
	asked chan struct{}
}

func (e electing) LeaseGrant(ctx context.Context, _ *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-e.asked:
		return nil, rpctypes.ErrGRPCLeaseExist
	}
}

// startLonely starts a lonely member that knows no leader, and returns its address. Tests of commands that must not reach
// any member use it as the endpoint, so that a command that does so by mistake cannot reach a real one.
func startLonely(t *testing.T) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return startMember(t, l, 0)
}

// startMember starts a member that knows the leader with the given ID, or none if this is 0. Its own ID is 1.
func startMember(t *testing.T, l net.Listener, leader uint64) (address string) {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		<-stream.Context().Done()
		return stream.Context().Err()
	}))
	asked := make(chan struct{}, 1)
	upkeeppb.RegisterUpkeepServer(server, lonely{asked: asked})
	pb.RegisterMaintenanceServer(server, maintained{leader: leader})
	if leader != 0 {
		pb.RegisterClusterServer(server, roster{})
		pb.RegisterLeaseServer(server, electing{asked: asked})
	}
	served := make(chan error)
	go func() { served <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) { // a short test can end before Serve has begun
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// TestMissingMajorityIsNamed checks that commands end in time if a majority is missing, and name this cause.
func TestMissingMajorityIsNamed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		address := startMember(t, n.listen(), 0)
		for args, want := range map[string]string{
			"put k v":           "context deadline exceeded: " + missingMajority,
			"lease grant 10":    "failed to grant lease (context deadline exceeded): " + missingMajority,
			"member remove m3":  "context deadline exceeded: " + missingMajority,
			"check perf":        "context deadline exceeded: " + missingMajority,
			"limit":             "no response in time: " + missingMajority,
			"maintenance pause": "etcdserver: request timed out: " + missingMajority,
		} {
			code, _, got := n.run(args, "--endpoints="+address)
			if code != exitError || got != "Error: "+want+"\n" {
				t.Errorf("%s: exit %d, stderr is %q, want %q", args, code, got, want)
			}
		}
	})
}

func TestHealthNamesMissingMajority(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		address := startMember(t, n.listen(), 0)
		_, _, errOut := n.run("endpoint health", "--endpoints="+address)
		if want := address + " is unhealthy: failed to commit proposal: context deadline exceeded: " + missingMajority + "\nError: unhealthy cluster\n"; errOut != want {
			t.Errorf("%q, want %q", errOut, want)
		}
	})
}

// TestSilentMember checks the errors if a member accepts connections but never answers, such as a suspended one. Asking it
// for the cause as well would only delay the error.
func TestSilentMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		address := n.listen().Addr().String()
		for args, want := range map[string]string{
			"get k":           "Error: context deadline exceeded: " + noAnswer + "\n",
			"lease grant 10":  "Error: failed to grant lease (context deadline exceeded: " + noAnswer + ")\n",
			"lock l":          "Error: context deadline exceeded: " + noAnswer + "\n",
			"endpoint health": address + " is unhealthy: failed to commit proposal: context deadline exceeded: " + noAnswer + "\nError: unhealthy cluster\n",
			"limit":           "Error: no response from " + address + " in time; increase --command-timeout to wait longer\n",
		} {
			start := time.Now()
			_, _, errOut := n.run(args, "--endpoints="+address, "--command-timeout=100ms", "--dial-timeout=100ms")
			if took := time.Since(start); errOut != want || took >= explainPatience {
				t.Errorf("%s: %q after %v, want %q", args, errOut, took, want)
			}
		}
	})
}

// TestLockWaitsForMajority checks that lock and elect wait for the lease of their session longer than the command timeout,
// and say why. A majority may be missing for a short time only.
func TestLockWaitsForMajority(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		address := startMember(t, n.listen(), 1)
		for _, args := range []string{"lock l", "elect e p"} {
			_, _, errOut := n.run(args, "--endpoints="+address)
			if want := "Waiting: " + missingMajority + "\nError: etcdserver: lease already exists\n"; errOut != want {
				t.Errorf("%s: %q, want %q", args, errOut, want)
			}
		}
	})
}

// TestMoveLeaderWithoutFirstEndpoint checks that leadership can be transferred although the first endpoint does not answer.
func TestMoveLeaderWithoutFirstEndpoint(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		endpoints := "--endpoints=" + n.listen().Addr().String() + "," + startMember(t, n.listen(), 1)
		code, out, errOut := n.run("move-leader 2", endpoints, "--command-timeout=2s", "--dial-timeout=1s")
		if code != exitOK || out != "Leadership transferred from 1 to 2\n" {
			t.Errorf("exit %d, %q, %q", code, out, errOut)
		}
	})
}

// TestFileCommandsAskNoMember checks that the error of a command for files, such as a timeout of a bucket, is not
// attributed to the cluster.
func TestFileCommandsAskNoMember(t *testing.T) {
	a := &app{connector: connector{reasons: &unreachable{}}}
	cmd := newRoot(a)
	if err := cmd.PersistentFlags().Set("endpoints", startLonely(t)); err != nil {
		t.Fatal(err)
	}
	const text = "reading the bucket: context deadline exceeded"
	if got := a.withCause(cmd, text); got != text {
		t.Errorf("%q", got)
	}
}

// TestMoveLeaderWithoutLeader checks that the exit codes are those of etcdctl, which tell scripts whether another endpoint
// may help.
func TestMoveLeaderWithoutLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		lonely, follower, silent := startMember(t, n.listen(), 0), startMember(t, n.listen(), 2), n.listen().Addr().String()
		for _, c := range []struct {
			endpoints string
			code      int
			want      string
		}{
			{lonely, exitBadArgs, "no leader endpoint given at [" + lonely + "]: etcdserver: no leader: " + missingMajority},
			{follower, exitBadArgs, "no leader endpoint given at [" + follower + "]"},
			{follower + "," + silent, exitError, "the leader is not among the endpoints that answer: " + noAnswer},
		} {
			code, _, errOut := n.run("move-leader 2", "--endpoints="+c.endpoints, "--dial-timeout=1s")
			if code != c.code || errOut != "Error: "+c.want+"\n" {
				t.Errorf("%s: exit %d, %q, want %q", c.endpoints, code, errOut, c.want)
			}
		}
	})
}
