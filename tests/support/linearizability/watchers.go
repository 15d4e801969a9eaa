package linearizability

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// manualProgress is the watch ID in the answer to a progress request. Such an answer applies to all watches of the
// stream.
const manualProgress = -1

// session is one watch stream. It implements the protocol itself, because etcd's client hides some responses and
// resumes watches on its own.
type session struct {
	run     *Run
	stream  pb.Watch_WatchClient
	watches map[int64]*Watch // by their ID in the stream
	got     func(*Watch, Batch)
}

// open creates a stream and requests the given watches on it.
func (r *Run) open(ctx context.Context, client *clientv3.Client, watches ...*Watch) (*session, error) {
	stream, err := pb.NewWatchClient(client.ActiveConnection()).Watch(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{run: r, stream: stream, watches: map[int64]*Watch{}, got: func(*Watch, Batch) {}}
	for i, w := range watches {
		create := &pb.WatchCreateRequest{
			WatchId: int64(i + 1), Key: []byte(w.Key), StartRevision: w.Start, PrevKv: w.PrevKV, ProgressNotify: true,
		}
		if w.Key == "" {
			create.Key, create.RangeEnd = []byte{0}, []byte{0}
		}
		s.watches[create.WatchId] = r.rec.newWatch(w)
		if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// receive records all responses until the stream or all of its watches end.
func (s *session) receive() error {
	for len(s.watches) > 0 {
		resp, err := s.stream.Recv()
		if err != nil {
			return err
		}
		if resp.WatchId == manualProgress && !resp.Created && !resp.Canceled {
			for _, w := range s.watches {
				if w.Created != 0 { // the answer says nothing about watches that are not created yet
					s.note(w, Batch{Rev: resp.Header.Revision, Progress: true})
				}
			}
			continue
		}
		w := s.watches[resp.WatchId]
		if w == nil {
			return fmt.Errorf("response for the unknown watch %d", resp.WatchId)
		}
		if resp.Canceled {
			delete(s.watches, resp.WatchId)
		}
		switch {
		case resp.CompactRevision > 0:
			s.note(w, Batch{Rev: resp.Header.Revision, Compacted: resp.CompactRevision})
		case resp.Created:
			w.Created = resp.Header.Revision
		case !resp.Canceled:
			b := Batch{Rev: resp.Header.Revision, Progress: len(resp.Events) == 0}
			for _, ev := range resp.Events {
				b.Events = append(b.Events, event(ev))
			}
			s.note(w, b)
		}
	}
	return nil
}

func (s *session) note(w *Watch, b Batch) {
	s.run.rec.batch(w, b)
	s.got(w, b)
}

// askProgress requests progress notifications at intervals until ctx ends.
func (s *session) askProgress(ctx context.Context, every time.Duration) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		// The first request is sent at once, while the watch may still be catching up. The server must not send a
		// notification for such a watch.
		request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
		if s.stream.Send(request) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func event(ev *mvccpb.Event) Event {
	out := Event{Delete: ev.Type == mvccpb.DELETE, KV: pair(ev.Kv)}
	if ev.PrevKv != nil {
		prev := pair(ev.PrevKv)
		out.Prev = &prev
	}
	return out
}

// collector watches all keys on one member, starting from the first revision. Its streams end at random times, and each
// new one continues after the last event or progress notification, or at the compacted revision.
type collector struct {
	run      *Run
	endpoint int
	random   *rand.Rand
	next     atomic.Int64
}

func (c *collector) work(ctx context.Context) {
	for ctx.Err() == nil {
		c.session(ctx)
		timer := time.NewTimer(c.run.load.stretched(20 * time.Millisecond))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
		}
	}
}

func (c *collector) session(ctx context.Context) {
	lifetime := 300*time.Millisecond + time.Duration(c.random.Int64N(int64(3*time.Second)))
	ctx, cancel := context.WithTimeout(ctx, c.run.load.stretched(lifetime))
	defer cancel()
	watch := &Watch{Watcher: "all of " + c.run.endpoints[c.endpoint].Name, Start: c.next.Load(), PrevKV: c.random.IntN(2) == 0}
	s, err := c.run.open(ctx, c.run.clients[c.endpoint], watch)
	if err != nil {
		return
	}
	s.got = func(_ *Watch, b Batch) {
		next := b.Compacted
		if len(b.Events) > 0 {
			next = b.Events[len(b.Events)-1].KV.Mod + 1
		} else if b.Progress {
			next = b.Rev + 1
		}
		if next > c.next.Load() {
			c.next.Store(next)
			c.run.note(next - 1)
			select {
			case c.run.advanced <- struct{}{}:
			default:
			}
		}
	}
	progress := make(chan struct{})
	go func() {
		defer close(progress)
		s.askProgress(ctx, c.run.load.stretched(100*time.Millisecond))
	}()
	_ = s.receive()
	cancel()
	<-progress
}

// randomWatcher creates streams with a few watches each, on single keys or on all keys. They start at random revisions,
// from old ones to future ones.
type randomWatcher struct {
	run      *Run
	endpoint int
	random   *rand.Rand
}

func (t *randomWatcher) work(ctx context.Context) {
	for t.run.sleep(t.run.load.stretched(time.Duration(t.random.Int64N(int64(200 * time.Millisecond))))) {
		t.session(ctx)
	}
}

func (t *randomWatcher) session(ctx context.Context) {
	lifetime := 50*time.Millisecond + time.Duration(t.random.Int64N(int64(time.Second)))
	ctx, cancel := context.WithTimeout(ctx, t.run.load.stretched(lifetime))
	defer cancel()
	var watches []*Watch
	for i := range 1 + t.random.IntN(4) {
		w := &Watch{
			Watcher: fmt.Sprintf("taster %d of %s", i, t.run.endpoints[t.endpoint].Name), PrevKV: t.random.IntN(2) == 0,
		}
		if t.random.IntN(4) > 0 {
			w.Key = fmt.Sprintf("k%d", t.random.IntN(t.run.load.Keys))
		}
		if t.random.IntN(4) > 0 {
			w.Start = max(1, t.run.newest.Load()+50-t.random.Int64N(500))
		}
		if t.run.load.Edges && t.random.IntN(2) == 0 {
			w.Key, w.Start = "", t.run.edge(t.random)
		}
		watches = append(watches, w)
	}
	s, err := t.run.open(ctx, t.run.clients[t.endpoint], watches...)
	if err != nil {
		return
	}
	progress := make(chan struct{})
	go func() {
		defer close(progress)
		s.askProgress(ctx, t.run.load.stretched(30*time.Millisecond))
	}()
	_ = s.receive()
	cancel()
	<-progress
}
