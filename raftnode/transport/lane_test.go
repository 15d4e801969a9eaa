package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// dyingConn completes the handshake of HTTP/2. Later writes block for a second, and then fail.
type dyingConn struct {
	net.Conn
	answered atomic.Bool
}

func (c *dyingConn) Read(p []byte) (int, error) {
	defer c.answered.Store(true)
	return c.Conn.Read(p)
}

func (c *dyingConn) Write(p []byte) (int, error) {
	if c.answered.Load() {
		time.Sleep(time.Second) // meanwhile, the lanes open their streams
		c.Conn.Close()
	}
	return c.Conn.Write(p)
}

// A machine closes its connections when it becomes a member. A lane may have opened its stream just before, and not have sent the hello yet.
// gRPC then reports the end of the stream, but still repeats the call on a new connection.
func TestConnectionEndsBeforeHello(t *testing.T) {
	for i := 0; i < 100 && !t.Failed(); i++ { // this depends on the order of gRPC's goroutines, and happens in about one of ten runs
		virtual.Test(t, endBeforeHello)
	}
}

func endBeforeHello(t *testing.T) {
	network := memnet.New(1)
	var dialed atomic.Bool
	from := start(t, network, 1, func(c *Config) {
		dial, broken := c.Dial, time.Now().Add(2*time.Second)
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err == nil && !dialed.Swap(true) {
				conn = &dyingConn{Conn: conn}
			}
			return conn, err
		}
		c.Known = func(uint64) raftnode.Position { // a lane calls this for its hello
			time.Sleep(time.Until(broken)) // the first connection has ended by then
			return raftnode.Position{}
		}
	})
	to := start(t, network, 2, nil)
	from.AddPeer(2, []string{urlOf(2)})
	time.Sleep(time.Minute) // in virtual time; enough for many attempts to connect
	from.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 2, 0), message(raftpb.MsgApp, 1, 2, 0)})
	if got := to.node.take(); len(got) != 2 {
		t.Errorf("the messages %v have arrived, want one from each lane", got)
	}
}
