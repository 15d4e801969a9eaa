package transport

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
)

// keeper is a stream that keeps the messages sent on it, as gRPC's tracing may do.
type keeper struct {
	grpc.ClientStream
	sent []any
}

func (k *keeper) SendMsg(m any) error { k.sent = append(k.sent, m); return nil }

func (k *keeper) Send(c *peerpb.SnapshotChunk) error { return k.SendMsg(c) }

func (k *keeper) CloseAndRecv() (*peerpb.SnapshotPosition, error) { return nil, nil }

func TestSentMessagesDoNotChange(t *testing.T) {
	transport := &Transport{config: Config{SnapshotBytesPerSecond: -1}}
	transport.config.Observer.fill()
	p := &peer{transport: transport}

	l := newLane(p, bulkLane)
	l.setConnected(true)
	k := &keeper{}
	done, ended := make(chan struct{}), make(chan error)
	go func() { ended <- l.feed(k, &peerpb.Hello{}, done) }()
	for i := range uint64(20) {
		l.enqueue(message(raftpb.MsgApp, 1, 2, i, "entry"))
	}
	for {
		l.mu.Lock()
		left := len(l.mu.queue)
		l.mu.Unlock()
		if left == 0 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	close(done)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	next := uint64(0)
	for _, m := range k.sent {
		for _, m := range m.(*outBatch).messages {
			if m.GetIndex() != next {
				t.Fatalf("a batch contains %v instead of message %d", m, next)
			}
			next++
		}
	}
	if next != 20 {
		t.Errorf("%d messages in %d batches, want 20 messages", next, len(k.sent))
	}

	k = &keeper{}
	watchdog := time.NewTimer(time.Minute)
	defer watchdog.Stop()
	w := &chunkWriter{peer: p, ctx: t.Context(), stream: k, hash: newChecksum(), sums: sums{}, watchdog: watchdog,
		throttle: newThrottle(&p.transport.config)}
	for i := range byte(3) {
		image := make([]byte, chunkBytes)
		image[0] = i + 1
		if _, err := w.Write(image); err != nil {
			t.Fatal(err)
		}
	}
	for i, m := range k.sent {
		if got := m.(*peerpb.SnapshotChunk).Data[0]; got != byte(i+1) {
			t.Errorf("chunk %d begins with byte %d, want %d", i, got, i+1)
		}
	}
	if len(k.sent) != 3 {
		t.Errorf("%d chunks were sent, want 3", len(k.sent))
	}
}
