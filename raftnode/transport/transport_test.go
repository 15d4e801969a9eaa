package transport

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/buffers"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestMessagesArriveInOrderAndWhole(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		connect(a, b)
		var sent []*raftpb.Message
		for i := range uint64(300) {
			sent = append(sent, message(raftpb.MsgApp, 1, 2, i, strings.Repeat("x", int(i)), "second"))
		}
		a.Send(sent[:1])
		a.Send(sent[1:])
		a.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 9, 0)}) // to an unknown member
		got := b.node.take()
		if len(got) != len(sent) {
			t.Fatalf("received %d of %d messages", len(got), len(sent))
		}
		for i := range got {
			if !proto.Equal(got[i], sent[i]) {
				t.Fatalf("received message %d as %v, sent %v", i, got[i], sent[i])
			}
		}
		if a.ActiveSince(2).IsZero() || !a.ActiveSince(3).IsZero() {
			t.Errorf("the peer is active since %v, an unknown peer since %v", a.ActiveSince(2), a.ActiveSince(3))
		}
	})
}

// A follower that accepts entries slowly delays only entries. Heartbeats still arrive. When the bulk lane is full, further entries are
// dropped and reported to raft, so that the memory is limited.
func TestHeartbeatsPassWaitingEntries(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		gate := make(chan struct{})
		b.node.stepping = func(ctx context.Context) error {
			select {
			case <-gate:
			case <-ctx.Done():
			}
			return nil
		}
		connect(a, b)
		before := a.node.unreachableCount(2)
		big := strings.Repeat("x", 1<<20)
		for i := range uint64(100) {
			a.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, i, big)})
			// Give the stream time to take this entry from the queue. If the stream took entries later, the queue could drop one entry and
			// accept the next one, and the received entries would have a gap.
			synctest.Wait()
		}
		a.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 2, 0)})
		if got := b.node.take(); len(got) != 1 || got[0].GetType() != raftpb.MsgHeartbeat {
			t.Fatalf("received %d messages while entries are blocked, want one heartbeat", len(got))
		}
		close(gate)
		got := b.node.take()
		if len(got) < 60 || len(got) >= 100 {
			t.Errorf("%d of 100 entries were kept; the queue holds 64 MiB", len(got))
		}
		for i, m := range got {
			if m.GetIndex() != uint64(i) {
				t.Fatalf("message %d has index %d: only the newest messages may be dropped", i, m.GetIndex())
			}
		}
		if a.node.unreachableCount(2) != before+1 {
			t.Errorf("reported unreachable %d times, want once", a.node.unreachableCount(2)-before)
		}
	})
}

func TestReconnectAfterRestartOfPeer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		connect(a, b)
		b.stopServer()
		synctest.Wait()
		if !a.ActiveSince(2).IsZero() || a.node.unreachableCount(2) == 0 {
			t.Error("the broken stream was not detected")
		}
		// The peer is down, so this heartbeat must be dropped. It must not arrive after the restart.
		a.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 2, 7)})
		time.Sleep(time.Hour)
		b.serve(t, network)
		time.Sleep(2 * reconnectMax)
		if since := time.Since(a.ActiveSince(2)); since > 2*reconnectMax {
			t.Errorf("the peer did not become active in time: %v", since)
		}
		a.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 2, 8)})
		if got := b.node.take(); len(got) != 1 || got[0].GetIndex() != 8 {
			t.Errorf("received %v, want only the heartbeat with index 8", got)
		}
		if lost := a.logs.FilterMessageSnippet("peer became inactive").Len(); lost != 1 {
			t.Errorf("the loss of the peer was logged %d times, want once", lost)
		}
	})
}

func TestPartitionAndHeal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		connect(a, b)
		network.Partition("m1", "m2")
		time.Sleep(2 * (keepaliveInterval + keepaliveTimeout))
		if !a.ActiveSince(2).IsZero() || !b.ActiveSince(1).IsZero() {
			t.Error("the unreachable peer is still active")
		}
		network.Heal("m1", "m2")
		time.Sleep(connectTimeout + 2*reconnectMax)
		for i := range uint64(3) {
			a.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, i, "e")})
			b.Send([]*raftpb.Message{message(raftpb.MsgAppResp, 2, 1, i)})
		}
		if got, back := b.node.take(), a.node.take(); len(got) != 3 || len(back) != 3 {
			t.Errorf("after healing: %d messages to b and %d to a, want 3 each", len(got), len(back))
		}
	})
}

func TestHelloIsChecked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		var mu sync.Mutex
		refusals := map[uint64][]string{}
		note := func(from uint64, id uint64) func(*Config) {
			return func(c *Config) {
				if from == 1 {
					c.ClusterID++
				}
				c.Refused = func(_ uint64, err error) {
					mu.Lock()
					defer mu.Unlock()
					refusals[from] = append(refusals[from], err.Error())
				}
			}
		}
		b := start(t, network, 2, func(c *Config) {
			c.Admit = func(from uint64) error {
				if from == 4 {
					return errors.New("the member has been permanently removed from the cluster")
				}
				return nil
			}
		})
		stranger, wrongID, removed := start(t, network, 1, note(1, 2)), start(t, network, 3, note(3, 5)), start(t, network, 4, note(4, 5))
		stranger.AddPeer(2, []string{urlOf(2)})
		wrongID.AddPeer(5, []string{urlOf(2)})
		removed.AddPeer(5, []string{urlOf(2)}) // since its removal, another member has got this address
		time.Sleep(time.Minute)
		stranger.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, 1, "x")})
		if got := b.node.take(); len(got) != 0 {
			t.Errorf("messages of a refused member were delivered: %v", got)
		}
		mu.Lock()
		defer mu.Unlock()
		for id, want := range map[uint64]string{
			1: "etcdserver: cluster ID mismatch", 3: "etcdserver: member ID mismatch", 4: "permanently removed",
		} {
			if got := refusals[id]; len(got) != 1 || !strings.Contains(got[0], want) || !strings.Contains(got[0], "FailedPrecondition") {
				t.Errorf("member %d was refused with %q, want %q once", id, got, want)
			}
		}
		if logged := stranger.logs.FilterMessageSnippet("refuses").Len(); logged != 1 {
			t.Errorf("the refusal was logged %d times, want once", logged)
		}
	})
}

// A member may be removed while its streams are open, without being notified. It is refused when it sends its next message.
func TestRemovedWhileConnected(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		var removed atomic.Bool
		refusals := make(chan error, 10)
		a := start(t, network, 1, func(c *Config) { c.Refused = func(_ uint64, err error) { refusals <- err } })
		b := start(t, network, 2, func(c *Config) {
			c.Admit = func(uint64) error {
				if removed.Load() {
					return errors.New("removed")
				}
				return nil
			}
		})
		connect(a, b)
		a.Send([]*raftpb.Message{message(raftpb.MsgHeartbeatResp, 1, 2, 1, "")})
		time.Sleep(time.Second)
		if got := b.node.take(); len(got) != 1 || len(refusals) != 0 {
			t.Fatalf("before the removal: delivered %v, %d refusals", got, len(refusals))
		}
		removed.Store(true)
		a.Send([]*raftpb.Message{message(raftpb.MsgPreVote, 1, 2, 2, "")})
		time.Sleep(time.Second)
		if got := b.node.take(); len(got) != 0 {
			t.Errorf("messages of a refused member were delivered: %v", got)
		}
		select {
		case err := <-refusals:
			if !strings.Contains(err.Error(), "removed") {
				t.Error(err)
			}
		default:
			t.Error("the removed member was not refused")
		}
	})
}

func TestPeersComeAndGo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		known := map[uint64]bool{}
		a := start(t, network, 1, func(c *Config) {
			c.Observer.PeerKnown = func(id uint64, is bool) { known[id] = is }
		})
		b := start(t, network, 2, nil)
		a.AddPeer(1, []string{urlOf(1)})
		a.AddPeer(2, []string{"http://nowhere:1"})
		time.Sleep(time.Second)
		if !a.ActiveSince(2).IsZero() {
			t.Error("the peer is active at a wrong address")
		}
		a.UpdatePeer(2, []string{"http://nowhere:1", urlOf(2)})
		time.Sleep(time.Second)
		if a.ActiveSince(2).IsZero() {
			t.Error("the second address was not tried")
		}
		if conn, err := a.Conn(2); err != nil || conn == nil {
			t.Error(err)
		}
		if _, err := a.Conn(3); !errors.Is(err, ErrUnknownPeer) {
			t.Error(err)
		}
		a.RemovePeer(2)
		a.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 2, 0)})
		if len(b.node.take()) != 0 || known[2] || !a.ActiveSince(2).IsZero() {
			t.Error("messages are still sent to the removed peer")
		}
		if _, added := known[1]; added {
			t.Error("the member was added as its own peer")
		}
	})
}

// The codec must produce and accept the encoding of peerpb.RaftBatch.
func TestCodecIsRaftBatch(t *testing.T) {
	out := &outBatch{hello: &peerpb.Hello{ClusterId: 1, From: 2, To: 3, Version: "v"}}
	for i := range uint64(3) {
		out.messages = append(out.messages, message(raftpb.MsgApp, 1, 2, i, "data", fmt.Sprint(i)))
	}
	encoded, err := codec{new(buffers.Pool)}.Marshal(out)
	if err != nil {
		t.Fatal(err)
	}
	plain := new(peerpb.RaftBatch)
	if err := proto.Unmarshal(encoded.Materialize(), plain); err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(plain.Hello, out.hello) || len(plain.Messages) != 3 {
		t.Fatalf("decoded %v", plain)
	}
	again, err := proto.Marshal(plain)
	if err != nil || !bytes.Equal(again, encoded.Materialize()) {
		t.Error("the encoding differs from that of protobuf")
	}
	for name, decode := range map[string]func(*inBatch) error{
		"own codec":    func(b *inBatch) error { return codec{new(buffers.Pool)}.Unmarshal(encoded, b) },
		"gRPC's codec": func(b *inBatch) error { return errors.Join(proto.Unmarshal(again, b), b.unpack()) },
	} {
		in := new(inBatch)
		if err := decode(in); err != nil {
			t.Fatal(name, err)
		}
		if !proto.Equal(in.Hello, out.hello) || len(in.messages) != 3 || !proto.Equal(in.messages[2], out.messages[2]) {
			t.Errorf("%s: decoded %v", name, in)
		}
	}
	for cut := range again {
		part := mem.BufferSlice{mem.SliceBuffer(again[:cut])}
		if err := (codec{new(buffers.Pool)}).Unmarshal(part, new(inBatch)); err == nil && proto.Unmarshal(again[:cut], new(peerpb.RaftBatch)) != nil {
			t.Errorf("truncation at byte %d of %d was not detected", cut, len(again))
		}
	}
}

// BenchmarkSend encodes and decodes a batch, with our codec and with that of gRPC.
func BenchmarkSend(b *testing.B) {
	m := message(raftpb.MsgApp, 1, 2, 1, strings.Repeat("x", 512), strings.Repeat("y", 512))
	out := &outBatch{messages: []*raftpb.Message{m, m, m, m}}
	in := new(inBatch)
	c := codec{new(buffers.Pool)}
	b.Run("own", func(b *testing.B) {
		proctime.Loop(b, nil, func() {
			encoded, err := c.Marshal(out)
			if err := cmp.Or(err, c.Unmarshal(encoded, in)); err != nil {
				b.Fatal(err)
			}
			encoded.Free()
		})
	})
	b.Run("gRPC", func(b *testing.B) {
		proctime.Loop(b, nil, func() {
			sent, received := new(peerpb.RaftBatch), new(inBatch)
			for _, m := range out.messages {
				data, _ := proto.Marshal(m) // fails only for a missing required field
				sent.Messages = append(sent.Messages, data)
			}
			encoded, err := c.Marshal(sent)
			if err := cmp.Or(err, c.Unmarshal(encoded, &received.RaftBatch), received.unpack()); err != nil {
				b.Fatal(err)
			}
			encoded.Free()
		})
	})
}
