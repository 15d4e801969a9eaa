package clientpath

import (
	"cmp"
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/stats"

	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/server/tracing"
)

// electionTime is how long a frozen clock runs for a call that may have to wait for an election.
const electionTime = 10 * time.Second

// waitingCallTime replaces vclock.CallTime for calls that wait for other clients, such as Lock, and for each message on
// a long-lived stream. A call of Lock or Campaign may get more; see contend.
const waitingCallTime = 100 * time.Millisecond

// Observer observes the calls that a member receives. It is installed as the member's tracer.
type Observer struct {
	path *Path
	port *Port
}

var _ tracing.Interceptor = Observer{}

// StatsHandler implements tracing.Tracer.
func (o Observer) StatsHandler() stats.Handler { return o }

// Interceptors implements tracing.Interceptor.
func (o Observer) Interceptors() (grpc.UnaryServerInterceptor, grpc.StreamServerInterceptor) {
	return o.unary, o.stream
}

// Close implements tracing.Tracer.
func (Observer) Close() {}

type (
	ownKey  struct{}
	connKey struct{}
	callKey struct{}
)

// conn is a connection to a member from a client outside of the bubble.
type conn struct {
	from    *Client
	address string
	failed  atomic.Bool // a call on this connection has failed
}

// call is one call of a client.
type call struct {
	stays  bool // the call is a stream that stays open until the client ends it
	keeps  bool // the call is a stream on which the client renews leases
	atMost time.Duration
	from   *Client
	port   *Port
	conn   *conn // nil for calls through the gateway
	// renewals is the stream of a call that renews leases.
	renewals *renewalStream

	// A stream is read and written on different goroutines, and may still be read when its handler has returned.
	mu struct {
		sync.Mutex
		end      func()  // ends the time for the latest message
		over     bool    // the handler has returned
		received bool    // a message has arrived
		starts   []int64 // the start revisions of the watchers whose creation has not been answered
	}
}

// isOn reports whether the call uses the connection with the given address.
func (c *call) isOn(address string) bool { return c.conn != nil && c.conn.address == address }

// TagConn implements stats.Handler.
func (o Observer) TagConn(ctx context.Context, info *stats.ConnTagInfo) context.Context {
	address := info.RemoteAddr.String()
	if host, _, _ := net.SplitHostPort(address); host == machine.ClientHost {
		return context.WithValue(ctx, ownKey{}, true)
	}
	if from := o.path.clientAt(address); from != nil {
		return context.WithValue(ctx, connKey{}, &conn{from: from, address: address})
	}
	// This connection belongs to the gateway. All HTTP clients share it.
	return ctx
}

// TagRPC implements stats.Handler. When a command of package verbs calls a member, TagRPC makes the call appear to come
// from the user root, so that commands also work while authentication is enabled. The stand-in names the user of its
// client instead.
func (o Observer) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	if own, _ := ctx.Value(ownKey{}).(bool); own {
		users := append(metadata.ValueFromIncomingContext(ctx, userKey), "root")
		return peer.NewContext(ctx, &peer.Peer{AuthInfo: certificateOf(users[0])})
	}
	c := &call{port: o.port, atMost: vclock.CallTime}
	if c.conn, _ = ctx.Value(connKey{}).(*conn); c.conn != nil {
		c.from = c.conn.from
	} else if passed := metadata.ValueFromIncomingContext(ctx, rpc.GatewayClient); len(passed) > 0 {
		c.from = o.path.clientAt(passed[len(passed)-1])
	}
	c.from = cmp.Or(c.from, o.path.shared)
	switch method := info.FullMethodName[strings.LastIndexByte(info.FullMethodName, '/')+1:]; method {
	case "Watch", "LeaseKeepAlive", "Observe", "ServerReflectionInfo":
		c.stays, c.keeps, c.atMost = true, method == "LeaseKeepAlive", waitingCallTime
	case "Lock", "Campaign":
		c.atMost = waitingCallTime
	}
	return context.WithValue(o.path.oldTokens.withoutIndex(ctx), callKey{}, c)
}

// HandleRPC implements stats.Handler.
func (o Observer) HandleRPC(ctx context.Context, event stats.RPCStats) {
	c, _ := ctx.Value(callKey{}).(*call)
	if c == nil {
		return
	}
	switch event := event.(type) {
	case *stats.InPayload: // not at Begin: a busy client may send the request much later
		if !c.keeps { // a renewalStream reads ahead, and reports each renewal when the member gets it
			o.received(ctx, c, event.Payload)
		}
	case *stats.OutPayload:
		if c.stays {
			c.answered()
		}
		if response, ok := event.Payload.(*pb.WatchResponse); ok && response.Created {
			o.awaitCatchUp(c, response)
		}
	case *stats.End:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.mu.over = true
		c.answeredLocked()
		o.path.standIn.callEnded(c, event.Error)
	}
}

// received records a message that the member is about to handle, and lets a frozen clock run for it.
func (o Observer) received(ctx context.Context, c *call, message any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.over {
		return
	}
	c.answeredLocked()
	c.mu.end = o.beginCall(ctx, c.conn == nil, c.timeForLocked(message))
	c.mu.received = true
	if request, ok := message.(*pb.WatchRequest); ok && request.GetCreateRequest() != nil {
		o.path.Test.Timeline.Ask(c.from.name, history.RequestText(request.GetCreateRequest())+" on "+o.port.name)("")
		c.mu.starts = append(c.mu.starts, request.GetCreateRequest().StartRevision)
	}
}

// timeForLocked returns how much time may pass for a message while the clock is frozen.
//
// A client usually waits for the first renewal on a stream, so that renewal may take as long as an election. Later ones
// arrive in the background, and must not move the clock that far.
func (c *call) timeForLocked(message any) time.Duration {
	if _, ok := message.(*pb.LeaseKeepAliveRequest); ok && !c.mu.received {
		return electionTime
	}
	return c.atMost
}

// answered ends the time that may pass for the latest message.
func (c *call) answered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answeredLocked()
}

// resume lets time pass for the call again, after answered.
func (c *call) resume(open *vclock.Calls) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.over {
		c.answeredLocked()
		c.mu.end = open.Begin(c.atMost)
	}
}

func (c *call) answeredLocked() {
	if c.mu.end != nil {
		c.mu.end()
	}
}

// HandleConn implements stats.Handler.
func (o Observer) HandleConn(ctx context.Context, event stats.ConnStats) {
	conn, _ := ctx.Value(connKey{}).(*conn)
	if _, ended := event.(*stats.ConnEnd); ended && conn != nil {
		o.path.standIn.closed(conn.address)
	}
}
