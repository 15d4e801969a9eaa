package likeetcd

import (
	"sync"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// watchStream changes the requests of a watch stream before package rpc sees them, and its responses before the client does.
//
// Package rpc answers each request to create a watcher with exactly one response that has the flag Created, in the order of the requests. So
// watchStream sends responses of its own by replacing such a response. If the client's request must not create a watcher, it is replaced with
// one that rpc refuses.
type watchStream struct {
	grpc.ServerStream
	etcd  *Etcd
	late  *lateSender
	block *block

	// Only RecvMsg uses these fields.
	begun    bool             // whether rpc has received a request
	deferred *pb.WatchRequest // the request that rpc receives next, or nil

	mu struct {
		sync.Mutex
		// replies has an element for each request to create a watcher that has not been answered yet. nil leaves the response unchanged.
		replies []reply
		// compacted contains the IDs of the watchers that a compaction has ended. etcd keeps them until the client cancels them.
		compacted map[int64]bool
	}
}

// reply sends what the client gets instead of a response with the flag Created.
type reply func(created *pb.WatchResponse) error

func newWatchStream(stream grpc.ServerStream, e *Etcd) *watchStream {
	s := &watchStream{ServerStream: stream, etcd: e, late: newLateSender(stream, e), block: &e.block}
	s.mu.compacted = map[int64]bool{}
	return s
}

// lockUnblocked waits during a defragmentation, and then locks s.mu unless it returns an error.
//
// A response does not wait while a request to create a watcher is unanswered. rpc holds a mutex while it sends, and needs the same mutex to
// refuse that request. Virtual time would stand still while it waits for the mutex, so the defragmentation would never end.
func (s *watchStream) lockUnblocked(response bool) error {
	for {
		s.mu.Lock()
		if s.block.lifted.Load() == nil || response && len(s.mu.replies) > 0 {
			return nil
		}
		s.mu.Unlock()
		if err := s.block.await(s.Context()); err != nil {
			return err
		}
	}
}

func (s *watchStream) RecvMsg(m any) error {
	request := m.(*pb.WatchRequest)
	if s.deferred != nil {
		request.RequestUnion, s.deferred = s.deferred.RequestUnion, nil
		return nil
	}
	if err := s.ServerStream.RecvMsg(request); err != nil {
		return err
	}
	if err := s.lockUnblocked(false); err != nil {
		return err
	}
	defer s.mu.Unlock()
	r := s.changeLocked(request)
	if request.GetCreateRequest() != nil {
		s.mu.replies = append(s.mu.replies, r)
		if r != nil && !s.begun {
			// The watcher of a first request starts at the revision at which the stream has arrived, which may be earlier than the client
			// wants. So an empty request, which rpc ignores, goes first.
			s.deferred, request.RequestUnion = &pb.WatchRequest{RequestUnion: request.RequestUnion}, nil
		}
	}
	s.begun = true
	return nil
}

// changeLocked changes a request, and returns the reply to it.
func (s *watchStream) changeLocked(request *pb.WatchRequest) reply {
	create, cancel, store := request.GetCreateRequest(), request.GetCancelRequest(), s.etcd.self.Store
	switch {
	case request.GetProgressRequest() != nil && len(s.mu.compacted) > 0:
		request.RequestUnion = nil
	case cancel != nil && s.mu.compacted[cancel.WatchId]:
		delete(s.mu.compacted, cancel.WatchId)
		return s.answer(request, &pb.WatchResponse{WatchId: cancel.WatchId, Canceled: true})
	case create.GetWatchId() != 0 && s.mu.compacted[create.WatchId]:
		return s.answer(request, &pb.WatchResponse{
			WatchId: watch.StreamWide, Created: true, Canceled: true, CancelReason: watch.ErrDuplicateID.Error(),
		})
	case create.GetStartRevision() >= max(store.CompactRevision(), 1) && create.StartRevision <= store.Revision():
		// The watcher gets only new events from the hub.
		past := history{etcd: s.etcd, request: create, start: create.StartRevision}
		create.StartRevision = 0
		return func(created *pb.WatchResponse) error { return s.late.begin(past, created) }
	}
	return nil
}

// answer replaces a request with one that rpc refuses, and returns the reply that sends response instead of the refusal.
func (s *watchStream) answer(request *pb.WatchRequest, response *pb.WatchResponse) reply {
	request.RequestUnion = &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{StartRevision: -1}}
	return func(refusal *pb.WatchResponse) error {
		response.Header = refusal.Header
		return s.late.send(response)
	}
}

func (s *watchStream) SendMsg(m any) error {
	response, _ := m.(*pb.WatchResponse) // messages with events have other types
	if err := s.lockUnblocked(true); err != nil {
		return err
	}
	replace := s.sendingLocked(response)
	s.mu.Unlock()
	if replace == nil {
		return s.late.send(m)
	}
	return replace(response)
}

// sendingLocked notes a response, which may be nil. It returns the reply that replaces the response, if any.
func (s *watchStream) sendingLocked(response *pb.WatchResponse) (r reply) {
	switch {
	case response.GetCreated():
		r, s.mu.replies = s.mu.replies[0], s.mu.replies[1:]
	case response.GetCompactRevision() != 0:
		s.mu.compacted[response.WatchId] = true
	}
	return r
}
