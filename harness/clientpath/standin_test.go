package clientpath

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const ttlSeconds = 90

// counter is a member that only counts renewals.
type counter struct {
	Member
	etcdpb.UnimplementedLeaseServer
	client   *clientv3.Client
	renewals atomic.Int64
	fault    string
}

func (c *counter) Client() *clientv3.Client { return c.client }

func (c *counter) LeaseKeepAlive(stream etcdpb.Lease_LeaseKeepAliveServer) error {
	for {
		if _, err := stream.Recv(); err != nil || c.fault == "fails" {
			return rpctypes.ErrGRPCNoLeader
		}
		if c.fault != "hangs" {
			c.renewals.Add(1)
			_ = stream.Send(&etcdpb.LeaseKeepAliveResponse{TTL: ttlSeconds})
		}
	}
}

func (c *counter) serve() (stop func()) {
	l, s := bufconn.Listen(1024), grpc.NewServer()
	etcdpb.RegisterLeaseServer(s, c)
	go func() { _ = s.Serve(l) }()
	dial := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return l.Dial() })
	c.client, _ = clientv3.New(clientv3.Config{Endpoints: []string{"member:1"}, DialOptions: []grpc.DialOption{dial}})
	return func() { c.client.Close(); s.Stop() }
}

// scene has two members, and a client that has renewed a lease through the first one.
type scene struct {
	*Path
	members [2]*counter
	client  *Client
}

// play runs a script in a command. fault is that of the first member.
func play(fault string, script func(scene)) {
	bubble := vclock.Start(0, func() {})
	defer bubble.Stop()
	s := scene{
		New(Config{Bubble: bubble, Test: history.NewTest(nil, nil)}),
		[2]*counter{{fault: fault}, {}}, &Client{name: "a", keep: verbs.KeepStreamed},
	}
	bubble.Run(func() {
		for i, m := range s.members {
			defer m.serve()()
			_ = s.Open(i, []string{"m1", "m2"}[i]) // it cannot fail without Listen
			s.Port(i).Attach(m)
		}
		defer s.standIn.shutDown()
		s.clientRenews(0)
		script(s)
	})
}

func (s scene) clientRenews(member int) { s.clientRenewsFor(member, ttlSeconds) }

func (s scene) clientRenewsFor(member int, ttl int64) {
	s.standIn.answered(context.Background(), &call{from: s.client, port: s.Port(member)}, 7, ttl)
}

// clientWaits pretends that real time has passed since the client's last renewal.
func (s scene) clientWaits(d time.Duration) {
	s.standIn.mu.Lock()
	defer s.standIn.mu.Unlock()
	s.standIn.mu.byID[7].real -= d
}

func (s scene) renewals() [2]int64 {
	return [2]int64{s.members[0].renewals.Load(), s.members[1].renewals.Load()}
}

// advance executes the command of this name.
func (s scene) advance(d time.Duration) error {
	_, err := s.Bridge(context.Background(), verbs.Command{Verb: "advance"}, func(ctx context.Context) (string, error) {
		return "", routine.Sleep(ctx, d)
	})
	return err
}

// TestStandInBridgesJumps expects a renewal at both ends of a jump, and three for each TTL in between.
func TestStandInBridgesJumps(t *testing.T) {
	play("", func(s scene) {
		s.clientWaits(time.Hour) // in a debugger
		s.advance(310 * time.Second)
		if got := s.renewals(); got != [2]int64{12, 0} || s.Bubble.Braking() {
			t.Errorf("renewals %v\n%s", got, s.Test.Timeline.Text())
		}
	})
}

func TestStandInLeavesBreaksToTheClient(t *testing.T) {
	for fault, cause := range map[string]string{"fails": "m1 has refused", "hangs": "m1 does not answer"} {
		play(fault, func(s scene) {
			s.advance(2 * atOnce)
			if timeline := s.Test.Timeline.Text(); !s.Bubble.Braking() || !strings.Contains(timeline, cause) {
				t.Errorf("%s: the clock has not slowed down\n%s", fault, timeline)
			}
			s.advance(2 * atOnce)
			if got := s.renewals(); got != [2]int64{} {
				t.Errorf("%s: the stand-in has found its own way: %v", fault, got)
			}
			s.clientRenews(1)
			s.advance(time.Hour)
			if got := s.renewals(); got[0] != 0 || got[1] < 120 {
				t.Errorf("%s: the stand-in has not followed the client: %v", fault, got)
			}
		})
	}
}

// TestClockWaitsForTheClient lets a break occur when the lease is a second older than its client thinks.
func TestClockWaitsForTheClient(t *testing.T) {
	play("fails", func(s scene) {
		begin := virtualtime.Real()
		s.clientWaits(ttlSeconds*time.Second/3 - time.Second)
		time.Sleep(ttlSeconds*time.Second/3 + 10*time.Millisecond)
		if virtualtime.Real()-begin < time.Second/2 { // a busy machine only adds to this time
			t.Error("the lease would expire while its client believes in it")
		}
	})
}

// TestClockCatchesUpWithTheClient lets a break occur when the lease is 20 s younger than its client thinks.
func TestClockCatchesUpWithTheClient(t *testing.T) {
	play("fails", func(s scene) {
		s.clientWaits(20 * time.Second)
		if s.advance(time.Millisecond); !s.Bubble.Braking() || !s.Bubble.Jumping() {
			t.Error("the lease would outlast the TTL on its client's clock")
		}
	})
}

// TestLateAnswerProvesNothing answers renewals that have waited for a whole TTL. Their client may have given up.
func TestLateAnswerProvesNothing(t *testing.T) {
	play("fails", func(s scene) {
		s.advance(atOnce)
		s.clientWaits(ttlSeconds * time.Second)
		s.clientRenews(1)
		s.clientRenews(1)
		if time.Sleep(atOnce); !s.Bubble.Braking() {
			t.Error("the stand-in continues after a late answer")
		}
		if s.clientRenews(1); s.Bubble.Braking() {
			t.Error("the stand-in does not continue after a further renewal")
		}
	})
}

func TestHoldNeverSlowsDown(t *testing.T) {
	play("fails", func(s scene) {
		s.Bubble.Hold(nil)
		s.advance(time.Second)
		if s.Bubble.Braking() || strings.Contains(s.Test.Timeline.Text(), "slows") {
			t.Error(s.Test.Timeline.Text())
		}
	})
}

// TestCutOffClientAtTheLimit has the longest TTL for which the clock follows real time.
func TestCutOffClientAtTheLimit(t *testing.T) {
	t.Parallel()
	play("", func(s scene) {
		s.standIn.forget()
		s.standIn.LongestAdvance = 2 * time.Second
		s.clientRenewsFor(0, 1)
		s.client.isolated.Store(true)
		s.standIn.cutOff(s.client)
		err := s.advance(time.Hour)
		if timeline := s.Test.Timeline.Text(); err != nil || !strings.Contains(timeline, "time jumps, because") {
			t.Errorf("%v\n%s", err, timeline)
		}
		if got := s.renewals(); got != [2]int64{} {
			t.Errorf("the stand-in has renewed for a client that is cut off: %v", got)
		}
	})
}

// TestTrial checks when the stand-in renews a lease again that was on trial.
func TestTrial(t *testing.T) {
	for name, c := range map[string]struct {
		silence time.Duration
		renews  bool
	}{"working client": {0, true}, "silent client": {ttlSeconds * time.Second, false}} {
		play("", func(s scene) {
			s.BeginTrial(7)
			s.clientRenews(0)
			if time.Sleep(atOnce); !s.Bubble.Braking() {
				t.Errorf("%s: a renewal has ended the trial", name)
				return
			}
			s.clientWaits(c.silence)
			s.standIn.mu.Lock()
			s.standIn.mu.byID[7].broken.began = time.Now().Add(-ttlSeconds*time.Second - reactionTime)
			s.standIn.mu.Unlock()
			if time.Sleep(time.Hour); (s.renewals()[0] > 0) != c.renews {
				t.Errorf("%s: renewals %v\n%s", name, s.renewals(), s.Test.Timeline.Text())
			}
		})
	}
}
