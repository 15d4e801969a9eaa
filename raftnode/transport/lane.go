package transport

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
)

// laneKind is the name of a lane and the limits of its queue.
type laneKind struct {
	name        string
	maxMessages int
	maxBytes    int
}

var (
	controlLane = laneKind{name: "control", maxMessages: 4096, maxBytes: 8 << 20}
	bulkLane    = laneKind{name: "bulk", maxMessages: 4096, maxBytes: 64 << 20}
)

// batchBytes is the size at which a batch ends, so that the receiver can process the first entries while the rest is in flight.
const batchBytes = 1 << 20

// lane is a bounded queue of messages to one peer, with a goroutine that sends them on a stream.
type lane struct {
	peer *peer
	kind laneKind
	// wake has capacity 1. A token means that the fields in mu have changed.
	wake chan struct{}
	// retry has capacity 1. A token ends the pause before the next attempt to connect.
	retry chan struct{}

	mu struct {
		sync.Mutex
		// connected means that the peer has accepted the stream, or is expected to. Messages are queued only then.
		connected bool
		queue     []*raftpb.Message
		bytes     int
		// overflowed means that messages have been dropped since the last call of take.
		overflowed bool
	}
}

func newLane(p *peer, kind laneKind) *lane {
	return &lane{peer: p, kind: kind, wake: make(chan struct{}, 1), retry: make(chan struct{}, 1)}
}

// enqueue queues a message without blocking. It drops the message if the queue is full or the lane is not connected. The lane's goroutine
// reports the loss, because the caller may be the loop that processes such reports.
func (l *lane) enqueue(m *raftpb.Message) {
	size := sizeOf(m)
	l.mu.Lock()
	switch {
	case !l.mu.connected:
		l.mu.Unlock()
		return
	case len(l.mu.queue) >= l.kind.maxMessages || l.mu.bytes > 0 && l.mu.bytes+size > l.kind.maxBytes:
		l.mu.overflowed = true
	default:
		l.mu.queue = append(l.mu.queue, m)
		l.mu.bytes += size
	}
	l.mu.Unlock()
	routine.Signal(l.wake)
}

// sizeOf returns the approximate size of a message, in memory and on the wire.
func sizeOf(m *raftpb.Message) int {
	size := 64 + len(m.Context)
	for _, e := range m.Entries {
		size += 24 + len(e.Data)
	}
	return size
}

// take removes and returns queued messages of up to about batchBytes.
func (l *lane) take() (taken []*raftpb.Message, overflowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	overflowed, l.mu.overflowed = l.mu.overflowed, false
	n, size := 0, 0
	for n < len(l.mu.queue) && size < batchBytes {
		size += sizeOf(l.mu.queue[n])
		n++
	}
	taken = slices.Clone(l.mu.queue[:n])
	rest := copy(l.mu.queue, l.mu.queue[n:])
	clear(l.mu.queue[rest:])
	l.mu.queue = l.mu.queue[:rest]
	if l.mu.bytes -= size; rest == 0 {
		l.mu.bytes = 0
	}
	return taken, overflowed
}

// setConnected returns the previous value. A lane that is not connected drops its queue.
func (l *lane) setConnected(connected bool) (was bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was, l.mu.connected = l.mu.connected, connected
	if !connected {
		clear(l.mu.queue)
		l.mu.queue, l.mu.bytes, l.mu.overflowed = l.mu.queue[:0], 0, false
	}
	return was
}

// expect is called when the peer is known to be up. If the lane is not connected, it tries at once, and keeps its messages until the attempt
// has ended. Otherwise, the first answers to a member that has just started would be lost. This is best effort: a lane whose stream is just
// breaking still pauses.
func (l *lane) expect() {
	if !l.setConnected(true) {
		routine.Signal(l.retry)
	}
}

// run keeps a stream open until the peer is closed or removed from the cluster.
func (l *lane) run() {
	pause, longest := reconnectMin, l.peer.transport.config.longestPause()
	for l.peer.ctx.Err() == nil && !l.peer.isRetired() {
		if l.kind == bulkLane && l.peer.etcd.Open() {
			// The peer runs etcd, so this lane is not needed. The control lane notices when the peer stops speaking etcd's protocol.
			pause = reconnectMin
			l.setConnected(false)
			select {
			case <-time.After(longest):
			case <-l.retry:
			case <-l.peer.retired:
			case <-l.peer.ctx.Done():
			}
			continue
		}
		l.peer.transport.awaitNames(l.peer.ctx, l.peer.route.urls()[0])
		began := time.Now()
		accepted, err := l.stream()
		l.setConnected(false)
		if l.kind == controlLane {
			if !accepted && l.peer.speaksEtcd(err) {
				l.peer.endAttempt()
				l.peer.followEtcd()
				pause = reconnectMin
				continue
			}
			l.peer.stranger.Store(isElsewhere(err))
			l.peer.becomeInactive(err)
		}
		if l.peer.ctx.Err() != nil || l.peer.isRetired() {
			return
		}
		l.peer.transport.reportUnreachable(l.peer.id)
		triesNext := isElsewhere(err) && l.kind == controlLane && l.peer.route.leave()
		if triesNext {
			l.peer.log.Warn("a peer URL belongs to another member; trying the next one", zap.Error(err))
		} else if status.Code(err) == codes.FailedPrecondition {
			l.peer.refused(err)
			pause = longest
		}
		if l.kind == controlLane && !triesNext {
			l.peer.endAttempt()
		}
		if accepted && time.Since(began) >= reconnectMin { // a member that is stopping accepts streams, and ends them at once
			pause = reconnectMin
		}
		select {
		case <-time.After(pause):
		case <-l.retry:
			l.setConnected(true)
			if l.kind == controlLane && l.peer.connection().GetState() == connectivity.TransientFailure {
				l.peer.resetConnection() // gRPC has a pause of its own
			}
		case <-l.peer.retired:
		case <-l.peer.ctx.Done():
		}
		pause = min(2*pause, longest)
	}
}

// stream opens a stream and sends messages on it until it breaks. It returns the reason, and whether the peer had accepted the stream.
func (l *lane) stream() (accepted bool, err error) {
	ctx, cancel := context.WithCancel(l.peer.ctx)
	defer cancel()
	if urls := l.peer.transport.peerURLs(); len(urls) > 0 {
		ctx = metadata.NewOutgoingContext(ctx, metadata.MD{peerURLsKey: urls})
	}
	stream, err := l.peer.connection().NewStream(ctx, &peerpb.Peer_ServiceDesc.Streams[0], peerpb.Peer_Raft_FullMethodName,
		grpc.ForceCodecV2(codec{&l.peer.transport.buffers}))
	if err != nil {
		return false, err
	}
	hello := l.peer.transport.hello(l.peer.id)
	// After io.EOF, RecvMsg may repeat the call on a new connection, and then wait forever. Header ends such a call, so it must come first.
	if err := stream.SendMsg(&outBatch{hello: hello}); err != nil && err != io.EOF {
		return false, err
	}
	// The peer checks the hello. It sends a header if it accepts the stream, and only a status if it refuses it.
	header, err := stream.Header()
	if err != nil || header == nil {
		return false, endOf(stream, err)
	}
	l.setConnected(true)
	select {
	case <-l.retry: // it was meant for this attempt
	default:
	}
	if l.kind == controlLane {
		l.peer.bulk.expect()
		l.peer.becomeActive()
	}
	done := make(chan struct{})
	var cause error
	go func() {
		defer close(done)
		cause = endOf(stream, nil)
	}()
	err = l.feed(stream, hello, done)
	cancel()
	<-done
	if err == nil || err == io.EOF {
		err = cause // if SendMsg fails with io.EOF, RecvMsg returns the reason
	}
	return true, err
}

// feed sends batches until done is closed or SendMsg fails, or until the peer is retired and has received all messages. hello is the first
// message of the stream. It tells the peer which position its log should have reached. When this position changes, the next batch contains a
// new hello.
func (l *lane) feed(stream grpc.ClientStream, hello *peerpb.Hello, done <-chan struct{}) error {
	for {
		isLast := l.peer.isRetired() // nothing is queued for a retired peer
		messages, overflowed := l.take()
		if overflowed {
			l.peer.transport.reportUnreachable(l.peer.id)
		}
		if len(messages) == 0 && isLast {
			err := stream.CloseSend()
			<-done // the peer ends the stream when it has received all messages
			return err
		}
		if len(messages) == 0 {
			select {
			case <-l.wake:
			case <-l.peer.retired:
			case <-done:
				return nil
			}
			continue
		}
		// Allocate a new batch each time, because tracing may read sent messages at any later time.
		batch := &outBatch{messages: messages}
		if known := l.peer.transport.known(l.peer.id); known.Term != hello.LogTerm || known.Index != hello.LogIndex {
			hello = l.peer.transport.hello(l.peer.id)
			batch.hello = hello
		}
		if err := stream.SendMsg(batch); err != nil {
			return err
		}
		l.peer.transport.config.Observer.Sent(l.peer.id, batch.bytes)
	}
}

// endOf returns the status with which the stream ended, and waits for it if necessary.
func endOf(stream grpc.ClientStream, err error) error {
	if err != nil && err != io.EOF {
		return err
	}
	if err := stream.RecvMsg(new(peerpb.RaftClosed)); err != nil {
		return err
	}
	return errors.New("transport: peer ended the stream")
}
