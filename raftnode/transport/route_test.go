package transport

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func reaches(t *testing.T, from, to *testMember) bool {
	t.Helper()
	to.node.take()
	from.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, from.config.ID, to.config.ID, 1)})
	return len(to.node.take()) == 1
}

// A member that was down while others moved or were added has a stale member list. It gets the new list from the leader, but only if the
// leader receives its responses. So it must send them to the URLs that the leader has announced, even if its own list has other URLs or
// none.
func TestAnswersSenderWhoseURLsTheMemberListLacks(t *testing.T) {
	for name, stale := range map[string][]string{
		"sender is not in the list":        nil,
		"no member at the listed URL":      {urlOf(9)},
		"another member at the listed URL": {urlOf(3)},
		"this member at the listed URL":    {urlOf(1)},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				network := memnet.New(1)
				named := func(c *Config) { c.PeerURLs = []string{urlOf(c.ID)} }
				a, b := start(t, network, 1, named), start(t, network, 2, named)
				start(t, network, 3, named)
				if stale != nil {
					a.AddPeer(2, stale)
				}
				b.AddPeer(1, []string{urlOf(1)})
				time.Sleep(5 * time.Second)
				if !reaches(t, b, a) || !reaches(t, a, b) {
					t.Error("the two members cannot exchange messages")
				}
			})
		})
	}
}

// The member list changes before the member restarts at its new URL. The connection to the old URL must stay open until then.
func TestConnectionStaysUntilMemberMoves(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		connect(a, b)
		a.UpdatePeer(2, []string{urlOf(5)})
		synctest.Wait()
		if !reaches(t, a, b) {
			t.Error("the update broke the connection")
		}
		b.stop()
		time.Sleep(time.Minute)
		moved := start(t, network, 2, nil)
		moved.stopServer()
		listener, err := network.Host(hostOf(5)).Listen(2380)
		if err != nil {
			t.Fatal(err)
		}
		moved.server = moved.NewServer()
		moved.served.Go(func() { moved.server.Serve(listener) })
		time.Sleep(5 * time.Second)
		if !reaches(t, a, moved) {
			t.Error("the member is not reached at its new URL")
		}
	})
}

// A sender announces how far the receiver's log should reach, so that a receiver that has lost its log notices. If the sender learns this
// position only while the stream is open, it must announce it on the open stream.
func TestKnownPositionIsRenewed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		var known, recognized atomic.Uint64
		a := start(t, network, 1, func(c *Config) {
			c.Known = func(uint64) raftnode.Position { return raftnode.Position{Term: 2, Index: known.Load()} }
		})
		b := start(t, network, 2, func(c *Config) {
			c.Recognize = func(p raftnode.Position) error {
				recognized.Store(p.Index)
				if p.Index > 5 {
					return errors.New("lost")
				}
				return nil
			}
		})
		connect(a, b)
		known.Store(5)
		if !reaches(t, a, b) || recognized.Load() != 5 {
			t.Errorf("the next message announced position %d, want 5", recognized.Load())
		}
		known.Store(6)
		if reaches(t, a, b) {
			t.Error("a message was delivered to a member that lacks the announced position")
		}
	})
}

// The previous URL of a member may accept connections without being of any use, as http does on the port of a member that has changed to https.
// If it answers while the member restarts, it must not keep the others from the new URL.
func TestUselessURLIsLeft(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		useless, err := network.Host(hostOf(5)).Listen(2380)
		if err != nil {
			t.Fatal(err)
		}
		defer useless.Close()
		go func() {
			for conn, err := useless.Accept(); err == nil; conn, err = useless.Accept() {
				conn.Close()
			}
		}()
		a := start(t, network, 1, nil)
		a.AddPeer(2, []string{urlOf(5)})
		a.UpdatePeer(2, []string{urlOf(2)})
		time.Sleep(5 * time.Second)
		b := start(t, network, 2, nil)
		b.AddPeer(1, []string{urlOf(1)})
		time.Sleep(5 * time.Second)
		if !reaches(t, a, b) {
			t.Error("the member is not reached at its new URL")
		}
	})
}

func TestPeerURLWithAZone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, func(c *Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				return dial(ctx, strings.Replace(address, "[fe80::2%lo]", hostOf(2), 1))
			}
		}), start(t, network, 2, nil)
		a.AddPeer(2, []string{"http://[fe80::2%25lo]:2380"})
		b.AddPeer(1, []string{urlOf(1)})
		if time.Sleep(5 * time.Second); !reaches(t, a, b) {
			t.Error("the member at a link-local address gets no messages")
		}
	})
}
