package likeetcd

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/config"
)

// lateSender sends the messages of a watch stream. A watcher that begins in the past gets its events only after
// config.LikeCatchUpDelay, so a compaction can overtake it. The other watchers of the stream do not wait.
type lateSender struct {
	stream  grpc.ServerStream
	etcd    *Etcd
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      routine.Mutex // guards the stream and the following fields
	waiting map[int64]*lateWatcher
	// overtaken contains the watchers that the client knows as compacted. As in etcd, they exist until it cancels them.
	overtaken map[int64]bool
	err       error // of a catch-up
}

// lateWatcher is a watcher that has not received its history yet.
type lateWatcher struct {
	history
	created *pb.WatchResponse
	later   []*pb.WatchResponse // the responses that follow the history
}

func newLateSender(stream grpc.ServerStream, e *Etcd) *lateSender {
	ctx, cancel := context.WithCancel(stream.Context())
	return &lateSender{
		stream: stream, etcd: e, ctx: ctx, cancel: cancel,
		waiting: map[int64]*lateWatcher{}, overtaken: map[int64]bool{},
	}
}

func (s *lateSender) close() {
	s.cancel()
	s.running.Wait()
}

// begin sends the response to the creation of a watcher, and later its history.
func (s *lateSender) begin(past history, created *pb.WatchResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !created.Canceled {
		if len(s.waiting) == 0 {
			s.running.Go(s.catchUp)
		}
		s.waiting[created.WatchId] = &lateWatcher{history: past, created: created}
	}
	return s.stream.SendMsg(created)
}

// send sends a message of package rpc, unless its watcher is late.
func (s *lateSender) send(message any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	if len(s.waiting)+len(s.overtaken) == 0 {
		return s.stream.SendMsg(message)
	}
	r, err := decode(message)
	if err != nil {
		return err
	}
	switch w := s.waiting[r.WatchId]; {
	case r.Canceled:
		delete(s.waiting, r.WatchId)
		delete(s.overtaken, r.WatchId)
	case w != nil:
		w.later = append(w.later, r)
		return nil
	case s.overtaken[r.WatchId], r.WatchId == watch.StreamWide: // a stream with a late watcher reports no progress
		return nil
	}
	return s.stream.SendMsg(r)
}

// encodedEvents is a message with events, in one of the forms that package rpc gives to its codec.
type encodedEvents interface {
	// Decode returns the response that the client would have received, and releases the message.
	Decode() (*pb.WatchResponse, error)
}

func decode(message any) (*pb.WatchResponse, error) {
	if events, ok := message.(encodedEvents); ok {
		return events.Decode()
	}
	return message.(*pb.WatchResponse), nil
}

func (s *lateSender) catchUp() {
	if routine.Sleep(s.ctx, config.LikeCatchUpDelay) != nil || s.etcd.block.await(s.ctx) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.waiting)) {
		if s.err == nil {
			s.err = s.catchUpLocked(id, s.waiting[id])
		}
	}
	clear(s.waiting)
}

func (s *lateSender) catchUpLocked(id int64, w *lateWatcher) error {
	responses, err := w.upTo(w.created)
	if compacted := s.etcd.self.Store.CompactRevision(); w.start < compacted || errors.Is(err, mvcc.ErrCompacted) {
		s.overtaken[id] = true
		header := proto.CloneOf(w.created.Header)
		header.Revision = 0
		end := &pb.WatchResponse{Header: header, WatchId: id, Canceled: true, CompactRevision: compacted}
		return s.stream.SendMsg(end)
	}
	for _, r := range append(responses, w.later...) {
		if err == nil {
			err = s.stream.SendMsg(r)
		}
	}
	return err
}
