package perimeter

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

const clusterID = 7

func urlOf(host string) string { return "http://" + host + ":2380" }

// network connects processes in memory. A connection to a host at which nothing listens gets no answer.
type network struct {
	tb testing.TB

	state struct {
		sync.Mutex
		ports map[string]*port // by host
		dials map[string]int   // by the address of the caller and the called host
	}
}

func newNetwork(t testing.TB) *network {
	n := &network{tb: t}
	n.state.ports = map[string]*port{}
	n.state.dials = map[string]int{}
	return n
}

// port is a listener whose connections know the address of their caller.
type port struct {
	*bufconn.Listener
	callers chan string // of the connections that were not accepted yet
	dialing sync.Mutex
}

type callerConn struct {
	net.Conn
	from net.Addr
}

func (c callerConn) RemoteAddr() net.Addr { return c.from }

func (p *port) Accept() (net.Conn, error) {
	conn, err := p.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return callerConn{conn, net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(<-p.callers), 1))}, nil
}

func (n *network) dial(ctx context.Context, from, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	n.state.Lock()
	p := n.state.ports[host]
	n.state.dials[from+" "+host]++
	n.state.Unlock()
	if p == nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	p.dialing.Lock()
	defer p.dialing.Unlock()
	conn, err := p.DialContext(ctx)
	if err == nil {
		p.callers <- from
	}
	return conn, err
}

// callsBack returns the number of connections from m1 to a host.
func (n *network) callsBack(host string) int {
	n.state.Lock()
	defer n.state.Unlock()
	return n.state.dials[m1+" "+host]
}

// process is a transport that answers with a fixed member list.
type process struct {
	*transport.Transport
	network *network
}

// memberList implements only the method Members.
type memberList struct {
	transport.Forwarder
	cluster uint64
	hosts   []string
}

func (l memberList) Members(context.Context, *peerpb.MembersRequest) (*peerpb.MembersResponse, error) {
	response := &peerpb.MembersResponse{ClusterId: l.cluster}
	for _, host := range l.hosts {
		response.Members = append(response.Members, &pb.Member{PeerURLs: []string{urlOf(host)}})
	}
	return response, nil
}

// process returns a process whose connections come from an address.
func (n *network) process(id uint64, from string) *process {
	t, err := transport.New(transport.Config{
		ID: id, ClusterID: clusterID, FS: vfs.OS{}, SnapDir: n.tb.TempDir(),
		Dial: func(ctx context.Context, address string) (net.Conn, error) { return n.dial(ctx, from, address) },
	})
	if err != nil {
		n.tb.Fatal(err)
	}
	n.tb.Cleanup(t.Close)
	t.Attach(nil, memberList{cluster: clusterID, hosts: []string{"m1"}})
	return &process{t, n}
}

// listen runs a server at the peer URL of a host, in place of any other.
func (p *process) listen(host string, server *grpc.Server) *process {
	at := &port{Listener: bufconn.Listen(1 << 16), callers: make(chan string, 1)}
	p.network.state.Lock()
	p.network.state.ports[host] = at
	p.network.state.Unlock()
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(at) }) // it fails only if it was stopped first
	p.network.tb.Cleanup(func() { server.Stop(); serving.Wait() })
	return p
}

func (p *process) at(host string) *process { return p.listen(host, p.NewServer()) }

// call makes a guarded call to the process at a host, and returns its error.
func (p *process) call(host string) error {
	conn, err := p.DialURLs([]string{urlOf(host)})
	if err != nil {
		p.network.tb.Fatal(err)
	}
	defer conn.Close()
	return ping(p.network.tb.Context(), conn.ClientConn, p.Hello(1))
}

func ping(ctx context.Context, conn grpc.ClientConnInterface, hello *peerpb.Hello) error {
	_, err := peerpb.NewPeerClient(conn).SnapshotOffset(ctx, &peerpb.SnapshotHeader{Hello: hello})
	return err
}

type noBatch struct{}

func (noBatch) Put(schema.Bucket, []byte, []byte) {}
func (noBatch) Delete(schema.Bucket, []byte)      {}

// add adds a member that has not started.
func (s *site) add(id uint64, host string) {
	s.Cluster.Apply(noBatch{}, membership.Change{
		Type: raftpb.ConfChangeAddNode, Member: membership.Member{ID: id, PeerURLs: []string{urlOf(host)}},
	})
}

func (s *site) publish(id uint64, name string, confirmsCalls bool) {
	s.Cluster.SetAttributes(noBatch{}, membership.Member{
		ID: id, Name: name, ClientURLs: []string{"http://" + name + ":2379"}, LogTerm: 1, ConfirmsCalls: confirmsCalls,
	})
}
