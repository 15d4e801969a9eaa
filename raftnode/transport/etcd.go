package transport

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/etcdpeer"
)

// The protocol of a peer is determined for each new connection, because a member of etcd may have been replaced by one that runs this
// program, or the other way round. This program's protocol is tried first, so that connections between members that run it are not delayed.
// If the peer does not know this protocol, it is asked for its version.

// isForeign reports whether a gRPC error shows that another program serves the port. It may be etcd: up to version 3.6, etcd's peer port
// serves gRPC without this service, and later versions do not speak HTTP/2 there.
func isForeign(err error) bool {
	switch s := status.Convert(err); s.Code() {
	case codes.Unimplemented:
		return true
	case codes.Unavailable:
		return strings.Contains(s.Message(), "server preface") || strings.Contains(s.Message(), "initial http2 frame")
	}
	return false
}

// speaksEtcd reports whether the peer is a member of etcd. cause is the error from opening a stream with this program's protocol.
func (p *peer) speaksEtcd(cause error) bool {
	return isForeign(cause) && p.etcdConn().CheckEtcd(p.ctx) == nil
}

// followEtcd reads the streams of a member of etcd until the member can no longer be reached with etcd's protocol.
func (p *peer) followEtcd() {
	p.resetConnection()
	p.etcd.SetURLs(p.route.urls())
	p.transport.etcds.Add(1)
	err := p.etcd.Run(p.ctx)
	p.transport.etcds.Add(-1)
	p.stranger.Store(errors.Is(err, etcdpeer.ErrRefused))
	if errors.Is(err, etcdpeer.ErrRemoved) || errors.Is(err, etcdpeer.ErrRefused) && !p.route.leave() {
		p.refused(err)
	}
	if p.ctx.Err() == nil {
		p.log.Info("lost the connection to a member of etcd", zap.Error(err))
		_ = routine.Sleep(p.ctx, reconnectMin) // pause before the next attempt with this program's protocol
	}
}

// resetConnection replaces the gRPC connection with a new one, which is not opened until it is used. An open connection would send
// keepalive pings, and etcd treats these as an attack.
func (p *peer) resetConnection() {
	conn, err := p.dial()
	if err != nil {
		return // cannot happen: the first connection used the same addresses
	}
	p.mu.Lock()
	old := p.mu.conn
	p.mu.conn = conn
	p.mu.Unlock()
	old.Close()
}

func (p *peer) etcdConn() etcdpeer.Conn {
	return etcdpeer.Conn{Self: &p.transport.etcd, URLs: p.route.urls()}
}

// caller returns a connection for calls of peerpb.Peer.
func (p *peer) caller() grpc.ClientConnInterface {
	if p.stranger.Load() {
		return failingConn{errStranger}
	}
	if err := p.excluded(); err != nil {
		return failingConn{err}
	}
	if p.etcd.Open() {
		return peerConn{p.etcdConn()}
	}
	return peerConn{p.connection()}
}

func (p *peer) newEtcdLink() *etcdpeer.Link {
	t := p.transport
	return etcdpeer.NewLink(&t.etcd, p.id, p.route.urls(), etcdpeer.Events{
		Deliver: func(ctx context.Context, m *raftpb.Message) error {
			handler := t.handler()
			if handler == nil || t.ctx.Err() != nil {
				return errNotReady
			}
			s := service{transport: t}
			if err := t.admit(p.id); err != nil {
				return err
			}
			if m.GetType() == raftpb.MsgProp {
				return s.propose(ctx, handler, p.id, m)
			}
			return s.step(ctx, handler, p.id, m)
		},
		Unreachable: func() { t.reportUnreachable(p.id) },
		Active: func(active bool) {
			if active {
				p.becomeActive()
			} else {
				p.becomeInactive(errors.New("a member of etcd ended its stream"))
			}
		},
		Sent:     func(bytes int) { t.config.Observer.Sent(p.id, bytes) },
		Received: func(bytes int) { t.config.Observer.Received(p.id, bytes) },
	}, p.log)
}

// EtcdVersion returns the version of a member of etcd. It returns false if the member is not connected or does not run etcd.
func (t *Transport) EtcdVersion(id uint64) (string, bool) {
	p := t.peer(id)
	if p == nil {
		return "", false
	}
	version := p.etcd.Version()
	return version, version != ""
}

// AskVersion asks the member that serves the given peer URLs for its version of etcd. It returns an empty string if the member runs this
// program.
func (t *Transport) AskVersion(ctx context.Context, urls []string) (string, error) {
	addresses, err := addressesOf(urls)
	if err != nil {
		return "", err
	}
	versions, err := etcdpeer.Conn{Self: &t.etcd, URLs: addresses}.Versions(ctx)
	if err != nil || versions.Program != "" {
		return "", err
	}
	return versions.Server, nil
}

// MeetsEtcd reports whether a member of etcd is connected.
func (t *Transport) MeetsEtcd() bool { return t.etcds.Load() > 0 }

// EtcdHandler returns a handler for the requests that members of etcd send to the peer port. Close the connections of these requests before
// Transport.Close, which waits for the requests in progress.
func (t *Transport) EtcdHandler() http.Handler {
	s := service{transport: t}
	handler := t.newEtcdHandler(s)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !t.enter() {
			http.Error(w, "member is stopping", http.StatusServiceUnavailable)
			return
		}
		defer t.tasks.Done()
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(t.ctx, cancel)()
		handler.ServeHTTP(w, r.WithContext(ctx))
	})
}

// enter reports whether the transport is still open. If so, it adds a request to tasks, so that Close waits for the request.
func (t *Transport) enter() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if !t.mu.closed {
		t.tasks.Add(1)
	}
	return !t.mu.closed
}

func (t *Transport) newEtcdHandler(s service) http.Handler {
	return etcdpeer.NewHandler(&t.etcd, etcdpeer.Service{
		Admit: t.admit,
		Link: func(from uint64, peerURLs []string) *etcdpeer.Link {
			if t.handler() == nil {
				return nil
			}
			t.hint(from, peerURLs)
			if p := t.peer(from); p != nil {
				return p.etcd
			}
			return nil
		},
		Snapshot: s.receiveFromEtcd,
		Answers: func() etcdpeer.Answers {
			if f, err := s.forwarder(); err == nil {
				return f
			}
			return nil
		},
		Downgrading: func() bool { return t.config.Downgrading != nil && t.config.Downgrading() },
	})
}

// receiveFromEtcd stores a database from a leader that runs etcd, and passes it to the node. There is no checksum, but HTTP detects an
// incomplete body.
func (s *service) receiveFromEtcd(_ context.Context, m *raftpb.Message, database io.Reader) error {
	t := s.transport
	handler := t.handler()
	if handler == nil || t.ctx.Err() != nil {
		return errNotReady
	}
	from, index := m.GetFrom(), m.GetSnapshot().GetMetadata().GetIndex()
	t.config.Observer.SnapshotReceiving(from)
	start := time.Now()
	err := s.storeFromEtcd(handler, m, database)
	t.config.Observer.SnapshotReceived(from, err == nil, time.Since(start))
	fields := []zap.Field{hexField("remote-peer-id", from), zap.Uint64("snapshot-index", index), zap.Duration("took", time.Since(start))}
	if err != nil {
		t.log.Warn("failed to receive database snapshot", append(fields, zap.Error(err))...)
		return err
	}
	t.log.Info("received and installed database snapshot", fields...)
	return nil
}

func (s *service) storeFromEtcd(handler raftnode.Handler, m *raftpb.Message, database io.Reader) error {
	r := s.transport.receiver
	epoch, _, err := r.begin(&peerpb.SnapshotHeader{
		Hello: &peerpb.Hello{From: m.GetFrom()}, Id: rand.Text(), SizeBytes: unknownSize,
	}, m.GetSnapshot().GetMetadata().GetIndex(), 0)
	if err != nil {
		return err
	}
	defer r.streamEnded(epoch)
	w := &transferWriter{receiver: r, epoch: epoch, received: func(n int) { s.transport.config.Observer.Received(m.GetFrom(), n) }}
	if _, err := io.Copy(w, database); err != nil {
		return err
	}
	sum, err := r.seal(epoch)
	if err != nil {
		return err
	}
	installing, err := r.finish(epoch, sum)
	if err != nil {
		return err
	}
	if correct := s.transport.config.Correct; correct != nil {
		err = correct(installing.file, m.GetSnapshot())
	}
	if err == nil {
		err = s.install(handler, m, "", installing.file)
	} else {
		err = errors.Join(err, s.transport.config.FS.Remove(installing.file))
	}
	r.end(installing, err)
	return err
}

// transferWriter appends data to the transfer in progress. epoch identifies the stream on which the data arrives (see receiver).
type transferWriter struct {
	receiver *receiver
	epoch    uint64
	offset   uint64
	received func(bytes int)
}

func (w *transferWriter) Write(b []byte) (int, error) {
	if err := w.receiver.write(w.epoch, &peerpb.SnapshotChunk{Offset: w.offset, Data: b}); err != nil {
		return 0, err
	}
	w.offset += uint64(len(b))
	w.received(len(b))
	return len(b), nil
}

// sendSnapshotToEtcd sends s to a member of etcd, at the same rate as to other members.
func (p *peer) sendSnapshotToEtcd(m *raftpb.Message, s raftnode.Snapshot) error {
	m.Snapshot.Data = s.Members
	return p.etcd.SendSnapshot(p.ctx, m, func(w io.Writer) error {
		_, err := s.WriteTo(&pacedWriter{w: w, peer: p, throttle: newThrottle(&p.transport.config)})
		return err
	})
}

type pacedWriter struct {
	w        io.Writer
	peer     *peer
	throttle *throttle
}

func (w *pacedWriter) Write(b []byte) (int, error) {
	if err := w.throttle.wait(w.peer.ctx, len(b)); err != nil {
		return 0, err
	}
	n, err := w.w.Write(b)
	w.peer.transport.config.Observer.Sent(w.peer.id, n)
	return n, err
}

// EitherConn sends calls to a member that runs either this program or etcd. It tries this program's protocol first. If the error shows that
// another program is listening, it sends the call with etcd's protocol.
type EitherConn struct {
	*grpc.ClientConn
	etcd etcdpeer.Conn
}

// Invoke implements grpc.ClientConnInterface.
func (c *EitherConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	err := c.ClientConn.Invoke(ctx, method, args, reply, options...)
	if err == nil || !isForeign(err) {
		return err
	}
	if foreign := c.etcd.Invoke(ctx, method, args, reply); status.Code(foreign) != codes.Unimplemented {
		return foreign
	}
	return err
}
