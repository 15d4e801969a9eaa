package transport

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Member 1 calls an address at which somebody else answers. Every method must refuse, also before a stream has shown who is there.
func TestCallsNameTheirReceiver(t *testing.T) {
	lineage := func(n uint64) func(*Config) { return func(c *Config) { c.Lineage = func() uint64 { return n } } }
	for name, test := range map[string]struct {
		to       uint64
		receiver func(*Config)
		want     error
	}{
		"another member":  {3, nil, ErrMemberMismatch},
		"another cluster": {2, func(c *Config) { c.ClusterID++ }, errClusterMismatch},
		"another lineage": {2, lineage(8), ErrOtherLineage},
		"the same one":    {2, lineage(7), errNotReady}, // the call is accepted, but the test attaches no Forwarder
		"an unknown one":  {2, nil, errNotReady},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				network := memnet.New(1)
				caller := start(t, network, 1, lineage(7))
				start(t, network, 2, test.receiver)
				conn, err := caller.dial([]string{urlOf(2)}, test.to)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				for _, method := range peerpb.Peer_ServiceDesc.Methods {
					err := conn.Invoke(t.Context(), "/"+peerpb.Peer_ServiceDesc.ServiceName+"/"+method.MethodName, &peerpb.MembersRequest{},
						&peerpb.MembersResponse{})
					if !errors.Is(err, test.want) && (test.want != errNotReady || isElsewhere(err)) {
						t.Errorf("%s: %v, want %v", method.MethodName, err, test.want)
					}
				}
			})
		})
	}
}

// A call that a member forwards must not end with the refusal of a stranger, because the client would not retry it.
func TestRefusalOfStrangerMeansUnavailable(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		caller := start(t, network, 1, nil)
		start(t, network, 2, func(c *Config) { c.ClusterID++ })
		network.Delay(hostOf(1), hostOf(2), time.Millisecond, 0) // so that no stream has shown who is there
		caller.AddPeer(2, []string{urlOf(2)})
		conn, err := caller.Conn(2)
		if err == nil {
			_, err = peerpb.NewPeerClient(conn).Members(t.Context(), &peerpb.MembersRequest{})
		}
		if !errors.Is(err, errStranger) {
			t.Errorf("the call has ended with %v", err)
		}
	})
}

// A member of etcd checks only the hello of a stream. It must not get the other calls for the previous owner of its
// address.
func TestNoCallToStrangerWithoutInterceptor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		caller, stranger := start(t, network, 1, nil), start(t, network, 2, nil)
		l, err := network.Host(hostOf(3)).Listen(2380)
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.ForceServerCodecV2(codec{&stranger.buffers}))
		defer server.Stop()
		stranger.Register(server)
		go server.Serve(l)
		caller.AddPeer(3, []string{urlOf(3)})
		time.Sleep(time.Second)
		conn, err := caller.Conn(3)
		if err == nil {
			_, err = peerpb.NewPeerClient(conn).Members(t.Context(), &peerpb.MembersRequest{})
		}
		if !errors.Is(err, errStranger) {
			t.Errorf("the call has ended with %v", err)
		}
	})
}
