package clientpath

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// counter is a member that only counts renewals.
type counter struct {
	Member
	etcdpb.UnimplementedLeaseServer
	client   *clientv3.Client
	renewals atomic.Int64
	fault    string
}

func (c *counter) Client() *clientv3.Client       { return c.client }
func (*counter) Admit(context.Context, any) error { return nil }

func (c *counter) LeaseKeepAlive(stream etcdpb.Lease_LeaseKeepAliveServer) error {
	for {
		if _, err := stream.Recv(); err != nil || c.fault == "fails" {
			return rpctypes.ErrGRPCNoLeader
		}
		if c.fault != "hangs" {
			c.renewals.Add(1)
			_ = stream.Send(&etcdpb.LeaseKeepAliveResponse{TTL: 9})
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

// TestStandIn lets 31 s pass for a client that has renewed a lease of 9 s through the first of two members.
func TestStandIn(t *testing.T) {
	for name, want := range map[string]struct {
		fault       string
		connections int
		stopped     time.Duration // for how long the client has not run, in real time
		renewals    [2]int64
		fate        fate
	}{
		"stays with its member": {"", 2, 0, [2]int64{10, 0}, ""},
		"survives a debugger":   {"", 1, time.Hour, [2]int64{10, 0}, ""},
		"moves after an error":  {"fails", 2, 0, [2]int64{0, 10}, ""},
		"knows no other member": {"fails", 1, 0, [2]int64{}, gaveUp},
		"waits for its member":  {"hangs", 2, 0, [2]int64{}, gaveUp},
	} {
		bubble := vclock.Start(0, func() {})
		p := New(Config{Bubble: bubble, Test: history.NewTest(nil, nil)})
		bubble.Run(func() {
			members, client := []*counter{{fault: want.fault}, {}}, &Client{keep: verbs.KeepStreamed}
			for i, m := range members {
				defer m.serve()()
				_ = p.Open(i, "") // it cannot fail without Listen
				if p.Port(i).Attach(m); i < want.connections {
					p.standIn.connected(client, p.Port(i), fmt.Sprint(i))
				}
			}
			defer p.standIn.close()
			p.standIn.answered(context.Background(), &call{from: client, port: p.Port(0)}, 7, 9)
			p.standIn.mu.Lock()
			k := p.standIn.mu.byID[7]
			k.real, k.asked = k.real-want.stopped, k.asked-want.stopped
			p.standIn.mu.Unlock()
			time.Sleep(31 * time.Second)
			got := [2]int64{members[0].renewals.Load(), members[1].renewals.Load()}
			if got != want.renewals || p.Leases.fateOf(7) != want.fate {
				t.Errorf("%s: renewals %v, fate %q", name, got, p.Leases.fateOf(7))
			}
		})
		bubble.Stop()
	}
}
