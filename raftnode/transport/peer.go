package transport

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/etcdpeer"
)

const (
	// defaultProbeInterval is the interval at which the round trip to a peer is measured.
	defaultProbeInterval = 3 * time.Second
	// probeTimeout limits one measurement of the round trip.
	probeTimeout = 3 * time.Second
	// keepaliveInterval and keepaliveTimeout detect a peer that is unreachable although its connection was not closed. The timeout also
	// limits TCP's retransmissions. So after a network failure, the connection is replaced immediately instead of after TCP's long backoff.
	keepaliveInterval = 10 * time.Second
	keepaliveTimeout  = 5 * time.Second
	// reconnectMin and reconnectMax limit the pause between attempts to reach a disconnected peer; see Config.longestPause.
	reconnectMin = 20 * time.Millisecond
	reconnectMax = 500 * time.Millisecond
	// steadyContact is how long a stream must last to count as a sign of life; see Transport.Silence.
	steadyContact = 3 * time.Second
	// retireTimeout limits the time for which a removed member is sent its last messages.
	retireTimeout = time.Second
	// connectTimeout limits one attempt to connect.
	connectTimeout = 2 * time.Second
	// secureTimeout is added to connectTimeout for connections with TLS, because the other side may resolve names during the handshake.
	secureTimeout = 10 * time.Second
)

// longestPause returns the maximum pause between attempts to reach a peer: reconnectMax, or a sixth of ProbeInterval if that is longer. By
// default, ProbeInterval is three election timeouts, so a sixth of it is half an election timeout.
func (c *Config) longestPause() time.Duration { return max(reconnectMax, c.ProbeInterval/6) }

// peer is another member, with a connection, two lanes and a probe, or with a link if it runs etcd. close stops all of them.
type peer struct {
	transport *Transport
	id        uint64
	log       *zap.Logger
	// etcd is open while the peer speaks etcd's protocol. The lanes are idle during that time.
	etcd *etcdpeer.Link
	// control carries small, urgent messages, and bulk carries entries.
	control, bulk *lane
	route         *route
	// stranger is set while the last attempt to open a stream has reached another member or cluster.
	stranger atomic.Bool
	// logStalled is from the last answer to ping.
	logStalled atomic.Bool
	// transfers is the number of state transfers to the peer that have not ended.
	transfers atomic.Int32
	// images is the number of images that are being sent to the peer.
	images atomic.Int32
	// endAttempt closes attempted, when the first attempt to open the control stream has ended.
	attempted  chan struct{}
	endAttempt func()

	ctx    context.Context
	cancel context.CancelFunc
	lanes  sync.WaitGroup
	tasks  sync.WaitGroup // everything else
	// retired is closed when the member was removed from the cluster. Each lane then sends its last messages and ends.
	retired chan struct{}

	mu struct {
		sync.Mutex
		conn *grpc.ClientConn
		// since is the time at which the control stream was accepted, or zero if there is none.
		since time.Time
		// silent is the end of the last control stream that lasted at least steadyContact. If there was none, it is the time at
		// which this member started to connect, and heard is false.
		silent time.Time
		heard  bool
		// refusal is the reason for which the peer last refused this member's hello.
		refusal string
		lost    bool // the loss of the peer has been logged
		// failure is the reason why the last control stream has ended or could not be opened, while there is none.
		failure error
	}
}

func newPeer(t *Transport, id uint64, addresses []string) (*peer, error) {
	p := &peer{transport: t, id: id, route: newRoute(addresses), retired: make(chan struct{})}
	p.attempted = make(chan struct{})
	p.endAttempt = sync.OnceFunc(func() { close(p.attempted) })
	conn, err := p.dial()
	if err != nil {
		return nil, err
	}
	p.mu.conn, p.mu.silent = conn, time.Now()
	p.log = t.log.With(zap.String("local-member-id", fmt.Sprintf("%x", t.config.ID)),
		zap.String("remote-peer-id", fmt.Sprintf("%x", id)))
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	p.etcd = p.newEtcdLink()
	p.control = newLane(p, controlLane)
	p.bulk = newLane(p, bulkLane)
	p.lanes.Go(p.control.run)
	p.lanes.Go(p.bulk.run)
	p.tasks.Go(p.probe)
	return p, nil
}

// send queues a message in its lane.
func (p *peer) send(m *raftpb.Message) {
	if p.etcd.Open() {
		p.etcd.Send(m)
		return
	}
	if raftnode.IsBulk(m) {
		p.bulk.enqueue(m)
	} else {
		p.control.enqueue(m)
	}
}

func (p *peer) isRetired() bool {
	return routine.Closed(p.retired)
}

// retire closes the peer when it has received the messages that are queued for it, or after retireTimeout.
func (p *peer) retire() {
	close(p.retired)
	timeout := time.AfterFunc(retireTimeout, p.cancel)
	p.lanes.Wait()
	timeout.Stop()
	p.close()
}

func (p *peer) close() {
	p.cancel()
	p.etcd.Close()
	p.connection().Close()
	p.lanes.Wait()
	p.tasks.Wait()
	p.connection().Close() // resetConnection may have replaced the connection
}

func (p *peer) connection() *grpc.ClientConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.conn
}

func (p *peer) hint(urls []string) {
	p.route.hint(urls)
	p.etcd.SetURLs(p.route.urls())
}

// dial returns a connection that uses the peer's route each time it connects.
func (p *peer) dial() (*grpc.ClientConn, error) {
	urls := p.route.urls()
	return p.transport.dialWith(urls, 1, func(ctx context.Context, _ string) (net.Conn, error) {
		return p.route.dial(ctx, func(ctx context.Context, url string) (net.Conn, string, error) {
			return p.transport.connectFor(ctx, url, "h2")
		})
	}, p.transport.addressing(p.id, urls[0])...)
}

func (p *peer) activeSince() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.since
}

// silence returns how long the peer has been unreachable, and whether it was reachable before.
func (p *peer) silence() (silent time.Duration, heard bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.since.IsZero() || p.images.Load() > 0 {
		return 0, true
	}
	return time.Since(p.mu.silent), p.mu.heard
}

// noteLife restarts the silence of a peer that has shown in another way that it works.
func (p *peer) noteLife() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.silent, p.mu.heard = time.Now(), true
}

// becomeActive is called when the peer has accepted the control stream.
func (p *peer) becomeActive() {
	p.route.arrived()
	p.stranger.Store(false)
	p.endAttempt()
	p.mu.Lock()
	p.mu.since, p.mu.refusal = time.Now(), ""
	p.mu.lost = false
	p.mu.failure = nil
	p.mu.Unlock()
	p.log.Info("peer became active", hexField("peer-id", p.id))
	p.log.Info("established TCP streaming connection with remote peer") // the entry scripts of etcd images wait for this line
	p.transport.config.Observer.PeerActive(p.id, true)
	if node, ok := p.transport.handler().(interface{ ReportReachable(id uint64) }); ok {
		node.ReportReachable(p.id)
	}
}

// becomeInactive is called when the control stream has ended or could not be opened.
func (p *peer) becomeInactive(cause error) {
	p.mu.Lock()
	wasActive, first := !p.mu.since.IsZero(), !p.mu.lost
	if wasActive && time.Since(p.mu.since) >= steadyContact {
		p.mu.silent, p.mu.heard = time.Now(), true
	}
	p.mu.since, p.mu.lost = time.Time{}, true
	p.mu.failure = cause
	p.mu.Unlock()
	if wasActive {
		p.transport.config.Observer.PeerActive(p.id, false)
	}
	if first && p.ctx.Err() == nil && !p.isRetired() {
		p.log.Warn("peer became inactive (message send to peer failed)", hexField("peer-id", p.id), zap.Error(cause))
	}
}

// refused logs a refusal by the peer, once for each reason.
func (p *peer) refused(reason error) {
	p.mu.Lock()
	known := p.mu.refusal == reason.Error()
	p.mu.refusal = reason.Error()
	p.mu.Unlock()
	if known {
		return
	}
	p.log.Error("peer refuses this member's messages", zap.Error(reason))
	if p.transport.config.Refused != nil {
		p.transport.config.Refused(p.id, reason)
	}
}

// probe measures the round trip while the peer is active.
func (p *peer) probe() {
	ticker := time.NewTicker(cmp.Or(p.transport.config.ProbeInterval, defaultProbeInterval))
	defer ticker.Stop()
	for range routine.Each(p.ctx, ticker.C) {
		if p.activeSince().IsZero() || p.etcd.Open() {
			continue
		}
		if start := time.Now(); p.ping(p.ctx) == nil {
			p.transport.config.Observer.RoundTrip(p.id, time.Since(start))
		}
	}
}

// ping makes a call without any effect: without the ID of a transfer, the peer always returns offset 0.
func (p *peer) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	header := &peerpb.SnapshotHeader{Hello: p.transport.hello(p.id)}
	answer, err := peerpb.NewPeerClient(p.connection()).SnapshotOffset(ctx, header)
	if err == nil {
		p.logStalled.Store(answer.LogStalled)
	}
	return err
}

// dial returns a connection that tries the given URLs in turn each time it connects. to is the member that its calls are meant for, or 0.
func (t *Transport) dial(addresses []string, to uint64) (*grpc.ClientConn, error) {
	return t.dialWith(addresses, len(addresses), t.connect, t.addressing(to, addresses[0])...)
}

// dialWith returns a connection that calls connect for the first n addresses in turn, until one call succeeds. connect may also dial the
// other addresses, so the timeout is longer if any of the addresses requires TLS.
func (t *Transport) dialWith(addresses []string, n int,
	connect func(ctx context.Context, address string) (net.Conn, error), options ...grpc.DialOption,
) (*grpc.ClientConn, error) {
	builder := manual.NewBuilderWithScheme("peer")
	var endpoints []resolver.Endpoint
	for _, a := range addresses[:n] {
		endpoints = append(endpoints, resolver.Endpoint{Addresses: []resolver.Address{{Addr: a}}})
	}
	builder.InitialState(resolver.State{Endpoints: endpoints})
	timeout := connectTimeout
	if slices.ContainsFunc(addresses, isSecure) {
		timeout += secureTimeout
	}
	first, err := url.Parse(addresses[0])
	if err != nil {
		return nil, err
	}
	target := url.URL{Scheme: "peer", Path: "/" + cmp.Or(first.Host, "localhost")} // escapes the % of an IPv6 zone
	return grpc.NewClient(target.String(), append(options,
		grpc.WithResolvers(builder),
		grpc.WithContextDialer(connect),
		// connect already returns a TLS connection if one is required.
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(),
		experimental.WithBufferPool(&t.buffers),
		grpc.WithIdleTimeout(0),
		grpc.WithDisableServiceConfig(),
		grpc.WithStaticConnWindowSize(windowBytes), grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageBytes), grpc.MaxCallSendMsgSize(maxMessageBytes)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: reconnectMin, Multiplier: 2, Jitter: 0.2, MaxDelay: t.config.longestPause()},
			MinConnectTimeout: timeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: keepaliveInterval, Timeout: keepaliveTimeout, PermitWithoutStream: true,
		}),
	)...)
}
