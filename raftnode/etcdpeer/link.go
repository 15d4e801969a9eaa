package etcdpeer

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

const (
	// redialPause is the minimum time between two attempts to open a stream. The value is etcd's.
	redialPause = 100 * time.Millisecond
	// outletMessages is the capacity of a stream's queue. The value is etcd's.
	outletMessages = 4096
	// maxPosts is the capacity of the queue of messages to post. The value is etcd's.
	maxPosts = 64
	// postsAtOnce is the number of messages that are posted concurrently. The value is etcd's.
	postsAtOnce = 4
	// postTimeout limits the time of a POST request. The member responds after its raft has accepted the message.
	postTimeout = 5 * time.Second
)

// Events are the callbacks of a Link. They must not block, except for Deliver.
type Events struct {
	// Deliver processes a message from the member. An error ends the stream on which the message arrived.
	Deliver func(ctx context.Context, m *raftpb.Message) error
	// Unreachable is called when a message to the member was dropped.
	Unreachable func()
	// Active is called when the stream of messages from the member was opened, and when it has ended.
	Active func(active bool)
	// Sent and Received are called with the size of messages to and from the member.
	Sent, Received func(bytes int)
}

// The names of the streams between two members. They are part of the paths with which the streams are opened.
const (
	messageStream = "message"
	appendStream  = "msgapp"
)

// Link is the connection to a member of etcd. It consists of streams in both directions, and of POST requests for messages that have no
// stream.
type Link struct {
	self   *Self
	peer   uint64
	events Events
	log    *zap.Logger

	// uses is the number of streams that the member has open, plus one while Run is running. While uses is positive, the member is known to
	// speak etcd's protocol.
	uses atomic.Int32
	// unreadable is set when Send has dropped an entry that etcd cannot apply. It ensures that this is logged only once.
	unreadable atomic.Bool
	posts      chan *raftpb.Message

	mu struct {
		sync.Mutex
		// outlets contains the streams that the member has opened, by name.
		outlets map[string]*outlet
		closed  bool
		urls    []string // the member's URLs
		version string   // the member's version, or empty if it is unknown
	}
}

// outlet is a stream that the member reads, with its queue.
type outlet struct {
	messages chan *raftpb.Message
	replaced chan struct{} // closed when the member has opened a newer stream, or when the link is closed
}

// NewLink returns a link to a member. It does nothing until Run is called or the member opens a stream.
func NewLink(self *Self, peer uint64, urls []string, events Events, log *zap.Logger) *Link {
	l := &Link{self: self, peer: peer, events: events, log: log, posts: make(chan *raftpb.Message, maxPosts)}
	l.mu.outlets, l.mu.urls = map[string]*outlet{}, urls
	return l
}

// SetURLs sets the URLs at which the member is dialled from now on. Open streams stay open, because the member may move to the new URLs
// later.
func (l *Link) SetURLs(urls []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.urls = urls
}

func (l *Link) urls() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.urls
}

// Open reports whether the member is currently known to use etcd's protocol.
func (l *Link) Open() bool { return l.uses.Load() > 0 }

// Version returns the version of the member's program, or an empty string if the link is not open.
func (l *Link) Version() string {
	if !l.Open() {
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.version
}

func (l *Link) setVersion(version string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.version = version
}

// Send queues a message without blocking. It drops the message if the queue is full, or if the message contains entries that etcd cannot
// apply.
func (l *Link) Send(m *raftpb.Message) {
	if !isPlain(m) {
		if !l.unreadable.Swap(true) {
			l.log.Error("did not send log entries to a member of etcd, which cannot apply them and would exit",
				zap.Uint64("after-index", m.GetIndex()), zap.String("type", m.GetType().String()))
		}
		l.events.Unreachable()
		return
	}
	stream := messageStream
	if m.GetType() == raftpb.MsgApp {
		stream = appendStream
	}
	l.mu.Lock()
	o := l.mu.outlets[stream]
	l.mu.Unlock()
	queue := l.posts
	if o != nil {
		queue = o.messages
	}
	select {
	case queue <- m:
	default:
		l.events.Unreachable()
	}
}

// isPlain reports whether a member of etcd can apply the log entries in a message. The entry of a MsgReadIndex is not a log entry: it
// contains the ID of a request.
func isPlain(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgApp && m.GetType() != raftpb.MsgProp {
		return true
	}
	return !slices.ContainsFunc(m.Entries, func(e *raftpb.Entry) bool { return !raftnode.IsPlain(e) })
}

// Run opens both streams to the member and reads them. It returns when ctx ends, or when the member no longer answers as a member of
// etcd. The error is the reason.
func (l *Link) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l.uses.Add(1)
	defer l.uses.Add(-1)
	var tasks sync.WaitGroup
	for range postsAtOnce {
		tasks.Go(func() { l.post(ctx) })
	}
	for _, stream := range []string{messageStream, appendStream} {
		tasks.Go(func() { cancel(l.follow(ctx, stream)) })
	}
	tasks.Wait()
	return context.Cause(ctx)
}

// follow reads a stream, and opens it again when it breaks. It returns if the stream cannot be opened: another program may have replaced
// the member.
func (l *Link) follow(ctx context.Context, stream string) error {
	for {
		opened, err := l.read(ctx, stream)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !opened {
			return err
		}
		if err := routine.Await(ctx, time.After(redialPause)); err != nil {
			return err
		}
		// A member that runs this program would accept the stream, too, but the log would have to stay plain as long as the stream is open.
		if err := (Conn{Self: l.self, URLs: l.urls()}).CheckEtcd(ctx); err != nil {
			return err
		}
	}
}

// read opens a stream, and delivers its messages until it breaks.
func (l *Link) read(ctx context.Context, stream string) (opened bool, err error) {
	response, err := l.request(ctx, idleTimeout, http.MethodGet, "/raft/stream/"+stream+"/"+identity.Hex(l.self.ID), "", nil)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	version := response.Header.Get(headerVersion)
	if version == "" || older(version, minVersion) {
		return false, fmt.Errorf("%w: incompatible version %q", ErrRefused, version)
	}
	l.setVersion(version)
	var c codec = messageCodec{}
	if stream == appendStream {
		c = &appendCodec{from: l.peer, to: l.self.ID}
	} else {
		l.events.Active(true)
		defer l.events.Active(false)
	}
	body := &counter{Reader: newReader(response.Body)}
	for {
		m, err := c.read(body)
		if err != nil {
			return true, err
		}
		if m == nil {
			continue
		}
		l.events.Received(body.take())
		if err := l.events.Deliver(ctx, m); err != nil {
			return true, err
		}
	}
}

// post sends messages for which the member has not opened a stream, one at a time.
func (l *Link) post(ctx context.Context) {
	for m := range routine.Each(ctx, l.posts) {
		if err := l.postOne(ctx, m); err != nil {
			l.log.Debug("failed to post a message", zap.Error(err))
			l.events.Unreachable()
		}
	}
}

func (l *Link) postOne(ctx context.Context, m *raftpb.Message) error {
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	response, err := l.request(ctx, postTimeout, http.MethodPost, "/raft", "application/protobuf", bytes.NewReader(data))
	if err != nil {
		return err
	}
	l.events.Sent(len(data))
	return response.Body.Close()
}

// request sends a request to the member, and returns a refusal as an error. idle is that of Self.do.
func (l *Link) request(ctx context.Context, idle time.Duration, method, path, contentType string, body io.Reader) (*http.Response, error) {
	response, err := l.self.do(ctx, l.urls(), idle, func(base string) (*http.Request, error) {
		r, err := http.NewRequest(method, base+path, body)
		if err == nil {
			l.self.identify(r.Header, l.peer)
			if body != nil {
				r.Header.Set("Content-Type", contentType)
			}
		}
		return r, err
	})
	if err != nil {
		return nil, err
	}
	return response, refusal(response)
}

// attach registers a stream that the member has opened, and ends the previous stream with the same name. From then on, Send queues messages
// for the new stream.
func (l *Link) attach(stream string) *outlet {
	o := &outlet{messages: make(chan *raftpb.Message, outletMessages), replaced: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.closed {
		close(o.replaced)
		return o
	}
	if old := l.mu.outlets[stream]; old != nil {
		close(old.replaced)
	}
	l.mu.outlets[stream] = o
	return o
}

// Close ends the streams that the member has opened.
func (l *Link) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.closed = true
	for _, o := range l.mu.outlets {
		close(o.replaced)
	}
	clear(l.mu.outlets)
}

func (l *Link) detach(stream string, o *outlet) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.outlets[stream] == o {
		delete(l.mu.outlets, stream)
	}
}

// errReplaced ends a stream when the member has opened a newer one, or when the link was closed.
var errReplaced = errors.New("etcdpeer: the stream was replaced or closed")

// serve sends messages on a stream that the member has opened, until ctx ends or the stream breaks. It calls flush when no
// more messages are queued.
func (l *Link) serve(ctx context.Context, stream string, w io.Writer, flush func() error) error {
	l.uses.Add(1)
	defer l.uses.Add(-1)
	o := l.attach(stream)
	// Messages that are still queued when the stream ends are lost. Unreachable reports this.
	defer l.events.Unreachable()
	defer l.detach(stream, o)
	var c codec = messageCodec{}
	if stream == appendStream {
		c = &appendCodec{}
	}
	out := &meter{Writer: w}
	buffered := bufio.NewWriterSize(out, bufferBytes)
	heartbeat := time.NewTicker(idleTimeout / 3)
	defer heartbeat.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.replaced:
			return errReplaced
		case <-heartbeat.C:
			err = c.writeHeartbeat(buffered)
		case m := <-o.messages:
			err = c.write(buffered, m)
		}
		if err == nil && len(o.messages) == 0 {
			if err = buffered.Flush(); err == nil {
				err = flush()
			}
			l.events.Sent(out.take())
		}
		if err != nil {
			return err
		}
	}
}
