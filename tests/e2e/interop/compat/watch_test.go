package compat

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/metadata"
)

// watching is an open watch stream. heard contains everything that it has received, by watch ID.
type watching struct {
	user   string
	stream pb.Watch_WatchClient
	cancel context.CancelFunc
	ended  chan struct{} // closed when the stream has ended and heard is complete
	change chan struct{} // has one element if something was received since the last read

	mu       sync.Mutex
	heard    map[int64][]string
	created  int // answers to create requests, including refusals
	canceled int
	newest   int64 // ID of the last requested watcher; -1 if it was refused
	progress int64 // revision in the last answer to a progress request: all events up to it were sent
	answers  int   // number of answers to progress requests
	live     map[int64]bool
	// mute is set if the stream does not report its progress. This happens when a watcher waits for a future revision.
	// It also happens in etcd after a compaction has cancelled a watcher.
	mute bool
	err  error
}

// watch returns the stream with the step's number. If there is none, it opens one with the token of the step's user.
func (s *side) watch(st step) (*watching, error) {
	if w := s.streams[st.stream]; w != nil {
		return w, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	if token := s.token(st.user); token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	stream, err := pb.NewWatchClient(s.conns[st.member]).Watch(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	w := &watching{user: st.user, stream: stream, cancel: cancel, ended: make(chan struct{}), change: make(chan struct{}, 1),
		heard: map[int64][]string{}, live: map[int64]bool{}}
	s.streams[st.stream] = w
	go w.listen()
	return w, nil
}

func (w *watching) listen() {
	defer close(w.ended)
	for {
		resp, err := w.stream.Recv()
		w.mu.Lock()
		if err != nil {
			w.err = err
			w.mu.Unlock()
			return
		}
		w.take(resp)
		w.mu.Unlock()
		select {
		case w.change <- struct{}{}:
		default:
		}
	}
}

// take records a response. It leaves out the revision in the header of an event response, and how the events are
// grouped into responses, because both may differ between the servers.
func (w *watching) take(resp *pb.WatchResponse) {
	forget(resp.ProtoReflect())
	say := func(format string, args ...any) {
		w.heard[resp.WatchId] = append(w.heard[resp.WatchId], fmt.Sprintf(format, args...))
	}
	if resp.Created {
		w.created++
		say("created at %d", resp.Header.Revision)
		w.newest, w.progress = -1, 0 // earlier progress does not apply to the new watcher
		if !resp.Canceled {
			w.live[resp.WatchId], w.newest = true, resp.WatchId
		}
	}
	for _, e := range resp.Events {
		say("%v %s, previously %s", e.Type, pairText(e.Kv), pairText(e.PrevKv))
	}
	if resp.Canceled {
		w.canceled++
		delete(w.live, resp.WatchId)
		w.mute = w.mute || resp.CompactRevision > 0
		say("canceled %q, compacted %d", resp.CancelReason, resp.CompactRevision)
	}
	if !resp.Created && !resp.Canceled && len(resp.Events) == 0 && resp.WatchId == -1 {
		w.answers++
		w.progress = max(w.progress, resp.Header.Revision)
	}
}

func pairText(kv *mvccpb.KeyValue) string {
	if kv == nil {
		return "nothing"
	}
	value := fmt.Sprintf("%q", kv.Value)
	if len(kv.Value) > 100 {
		value = fmt.Sprintf("%d bytes, %x", len(kv.Value), sha256.Sum256(kv.Value))
	}
	return fmt.Sprintf("%q=%s create %d mod %d version %d lease %d",
		kv.Key, value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
}

// until waits for a condition on the received responses, and reports whether it was met. The condition is evaluated
// under the lock. The wait ends early if the stream ends.
func (w *watching) until(limit time.Duration, condition func() bool) bool {
	timeout := time.After(limit)
	for {
		w.mu.Lock()
		met := condition()
		w.mu.Unlock()
		if met {
			return true
		}
		select {
		case <-w.change:
		case <-w.ended:
			w.mu.Lock()
			defer w.mu.Unlock()
			return condition()
		case <-timeout:
			return false
		}
	}
}

// request sends a request and waits for the answer. It does not wait after a progress request, or after a request to
// cancel an unknown watcher, which has no answer. It returns the ID of the new watcher, or -1 if there is none.
func (w *watching) request(r *pb.WatchRequest) (id int64, err error) {
	w.mu.Lock()
	w.newest = -1
	created, canceled := w.created, w.canceled
	waits := func() bool { return true }
	if c := r.GetCancelRequest(); c != nil && w.live[c.WatchId] {
		waits = func() bool { return w.canceled > canceled }
	}
	if r.GetCreateRequest() != nil {
		waits = func() bool { return w.created > created || w.canceled > canceled }
	}
	w.mu.Unlock()
	if err := w.stream.Send(r); err != nil {
		return -1, nil // the stream has ended; listen records the reason
	}
	if !w.until(patience, waits) {
		select {
		case <-w.ended:
		default:
			return -1, fmt.Errorf("no answer to a watch request in %v", patience)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.newest, nil
}

// startsAt records whether a new watcher starts at a future revision. If so, the stream will not report its progress.
func (w *watching) startsAt(future bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mute = w.mute || future
}

func (w *watching) isMute() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mute
}

// settle waits until the stream has received all events up to the given revision. It sends progress requests, which a
// server answers only after these events. It then waits for the remaining answers, so that none of them is mistaken for
// an answer about the next watcher.
func (w *watching) settle(revision int64) error {
	w.mu.Lock()
	before := w.answers
	w.mu.Unlock()
	for end, asked := time.Now().Add(patience), 0; ; {
		w.mu.Lock()
		watched := len(w.live)
		if w.mute {
			watched = 0
		}
		w.mu.Unlock()
		if watched == 0 {
			return nil
		}
		ask := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
		if err := w.stream.Send(&pb.WatchRequest{RequestUnion: ask}); err != nil {
			return nil
		}
		asked++
		if w.until(50*time.Millisecond, func() bool { return w.progress >= revision || w.mute }) {
			w.until(200*time.Millisecond, func() bool { return w.answers >= before+asked || w.mute })
			return nil
		}
		if time.Now().After(end) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return fmt.Errorf("a watch stream has not reached revision %d after %v: live watchers %v, progress %d, %s",
				revision, patience, w.live, w.progress, lines(w.heard))
		}
	}
}

func (w *watching) close() {
	w.cancel()
	<-w.ended
}

// account returns everything that was received, and the error that ended the stream, if any.
func (w *watching) account() (heard map[int64][]string, end error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	heard = map[int64][]string{}
	for id, lines := range w.heard {
		heard[id] = lines[:len(lines):len(lines)]
	}
	return heard, w.err
}
