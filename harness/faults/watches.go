package faults

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// watchStream is a client's stream of watches, on which a watcher can be canceled as if its revisions had been
// compacted. It asks the member to cancel the watcher, and adds the compacted revision to the member's response. So the
// response follows the last event of the watcher.
type watchStream struct {
	grpc.ServerStream
	faults   *Injector
	member   string
	from     Client
	requests chan watchRequest // those of the client, and those that cancel adds
	ctx      context.Context
	end      context.CancelCauseFunc

	mu struct {
		sync.Mutex
		creating  []*pb.WatchCreateRequest  // the member answers them in this order
		watchers  map[int64]*diagnosis.Fact // their starts
		compacted map[int64]bool
	}
}

type watchRequest struct {
	message *pb.WatchRequest
	err     error
}

// ServeWatches lets a handler serve a stream of watches.
func (i *Injector) ServeWatches(
	from Client, member string, stream grpc.ServerStream, handler func(grpc.ServerStream) error,
) error {
	w := &watchStream{ServerStream: stream, faults: i, member: member, from: from, requests: make(chan watchRequest)}
	w.mu.watchers, w.mu.compacted = map[int64]*diagnosis.Fact{}, map[int64]bool{}
	w.ctx, w.end = context.WithCancelCause(stream.Context())
	defer w.end(nil)
	if err := i.Gate.Pass(w.ctx, func() { i.setOpen(w, true) }); err != nil {
		return err
	}
	defer i.setOpen(w, false)
	go w.receive() // ends when gRPC closes the stream, after the handler has returned
	err := handler(w)
	reason := ""
	switch cause := context.Cause(w.ctx); {
	case cause == errBroken:
		err, reason = cause, diagnosis.ByConnection
	case cause == rpctypes.ErrGRPCNoLeader:
		err, reason = cause, diagnosis.ByElection
	case i.Gate.Shut.Load():
		reason = diagnosis.ByConnection
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(w.mu.watchers)) {
		w.endedLocked(id, reason)
	}
	return err
}

// endedLocked records the end of a watcher. reason is empty unless a fault or a compaction has ended it.
func (w *watchStream) endedLocked(id int64, reason string) {
	end := *w.mu.watchers[id]
	if end.Kind, end.Error = diagnosis.WatchEnd, reason; w.mu.compacted[id] {
		end.Fault = verbs.Compacted
	}
	w.faults.Traffic.Add(end)
	delete(w.mu.watchers, id)
	delete(w.mu.compacted, id)
}

// Watches reports whether a client watches one of the keys. Without a key, any watcher counts.
func (i *Injector) Watches(keys diagnosis.Keys) bool {
	return slices.ContainsFunc(i.streams(), func(w *watchStream) bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, start := range w.mu.watchers {
			if len(keys.Key) == 0 || start.Overlaps(keys) {
				return true
			}
		}
		return false
	})
}

// errBroken is what a client sees if its connection breaks.
var errBroken = grpcstatus.Error(codes.Unavailable, "the connection has broken")

func (w *watchStream) Context() context.Context { return w.ctx }

// BreakWatches ends the streams of watches, except those of the spared client. It calls wait with a function that
// reports whether they send no more events.
func (i *Injector) BreakWatches(fault string, wait func(ended func() bool)) {
	noted := map[Client]bool{}
	wait(func() bool {
		open := slices.DeleteFunc(i.streams(), func(w *watchStream) bool { return w.from.Name() == SparedClient })
		for _, w := range open {
			required := metadata.ValueFromIncomingContext(w.ctx, rpctypes.MetadataRequireLeaderKey)
			if fault == LostLeader && slices.Contains(required, rpctypes.MetadataHasLeader) {
				w.end(rpctypes.ErrGRPCNoLeader)
			}
			if w.end(errBroken); !noted[w.from] {
				noted[w.from] = true
				i.Timeline.Note(w.from.Name(), "its watches are disconnected [fault: %s]", fault)
			}
		}
		return len(open) == 0
	})
}

// streams returns the open streams of watches, in the order of the names of their clients.
func (i *Injector) streams() []*watchStream {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.SortedFunc(maps.Keys(i.watches), func(a, b *watchStream) int { return cmp.Compare(a.from.Name(), b.from.Name()) })
}

func (i *Injector) setOpen(w *watchStream, open bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if open {
		i.watches[w] = true
	} else {
		delete(i.watches, w)
	}
}

// receive passes on the requests of the client. If the client closes its side of the stream, the member must continue
// to read requests, so receive does not pass on that event.
func (w *watchStream) receive() {
	for {
		message := &pb.WatchRequest{}
		err := w.ServerStream.RecvMsg(message)
		if errors.Is(err, io.EOF) || !w.pass(watchRequest{message, err}) || err != nil {
			return
		}
	}
}

func (w *watchStream) pass(r watchRequest) bool {
	select {
	case w.requests <- r:
		return true
	case <-w.Context().Done():
		return false
	}
}

func (w *watchStream) RecvMsg(message any) error {
	select {
	case <-w.Context().Done():
		return grpcstatus.FromContextError(w.Context().Err()).Err()
	case r := <-w.requests:
		if r.err != nil {
			return r.err
		}
		if create := r.message.GetCreateRequest(); create != nil {
			w.mu.Lock()
			w.mu.creating = append(w.mu.creating, create)
			w.mu.Unlock()
		}
		proto.Merge(message.(*pb.WatchRequest), r.message)
		return nil
	}
}

func (w *watchStream) SendMsg(message any) error {
	if f := w.faults.blocking(Access{From: w.from, Member: w.member}, true); f.Kind != "" {
		f.wait(w.ctx, f.by)
	}
	if response, ok := message.(*pb.WatchResponse); ok {
		if len(response.Events) > 0 && w.isCanceled(response.WatchId) {
			return nil // with --like etcd, the history follows the creation at once, before the member sees the request to cancel
		}
		w.responds(response)
	}
	return w.ServerStream.SendMsg(message)
}

// isCanceled reports whether a watcher is being canceled as if its revisions had been compacted.
func (w *watchStream) isCanceled(id int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.compacted[id]
}

// responds is called for each response without events, and may change it.
func (w *watchStream) responds(r *pb.WatchResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch id := r.WatchId; {
	case r.Created && len(w.mu.creating) > 0:
		create := w.mu.creating[0]
		if w.mu.creating = w.mu.creating[1:]; r.Canceled {
			return
		}
		start := diagnosis.Fact{
			Kind: diagnosis.Watch, Client: w.from.Name(), Watcher: w.faults.watchers.Add(1),
			Current: r.GetHeader().GetRevision(),
		}
		start.Key, start.End, start.Revision = create.Key, create.RangeEnd, create.StartRevision
		w.faults.Traffic.Add(start)
		if w.mu.watchers[id] = &start; w.faults.next(w.access(&start), true).Kind != "" {
			w.cancelLocked(id)
		}
	case r.Canceled && w.mu.watchers[id] != nil:
		note := ""
		if w.mu.compacted[id] {
			r.CompactRevision, note = cmp.Or(r.CompactRevision, r.GetHeader().GetRevision()), " [fault: compacted]"
		}
		if r.CompactRevision == 0 {
			w.endedLocked(id, "")
			return
		}
		w.faults.Timeline.Note(w.from.Name(), "the watch of %s was canceled: the history before revision %d is compacted%s",
			w.mu.watchers[id].Keys.Text(), r.CompactRevision, note)
		w.endedLocked(id, diagnosis.ByCompaction)
	}
}

func (w *watchStream) access(start *diagnosis.Fact) Access {
	return Access{From: w.from, Member: w.member, keys: []string{string(start.Key)}}
}

func (w *watchStream) cancelLocked(id int64) {
	w.mu.compacted[id] = true
	cancel := &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}
	go w.pass(watchRequest{message: &pb.WatchRequest{RequestUnion: cancel}})
}

// CancelWatchers cancels all open watchers, as if their revisions had been compacted.
func (i *Injector) CancelWatchers() { i.cancelWatchers(func(Access) bool { return true }) }

// cancelWatchers cancels the open watchers for which strikes returns true, as if their revisions had been compacted.
func (i *Injector) cancelWatchers(strikes func(Access) bool) {
	for _, w := range i.streams() {
		w.mu.Lock()
		for _, id := range slices.Sorted(maps.Keys(w.mu.watchers)) {
			if !w.mu.compacted[id] && strikes(w.access(w.mu.watchers[id])) {
				w.cancelLocked(id)
			}
		}
		w.mu.Unlock()
	}
}
