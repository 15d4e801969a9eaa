package likeetcd

import (
	"bytes"
	"slices"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
)

const (
	// batchRevisions is the number of revisions in a response to a watcher that catches up. Only revisions with its keys count.
	batchRevisions = 1000
	// queuedResponses is the number of responses that wait for a client before its watchers have to catch up.
	queuedResponses = 128
)

// history is the part of a watch that lies in the past when the watcher is created.
type history struct {
	etcd    *Etcd
	request *pb.WatchCreateRequest
	start   int64
}

// upTo returns the events up to the revision of created. As in etcd, all headers contain this revision, so a client
// that continues after the revision in a header may miss events.
func (h history) upTo(created *pb.WatchResponse) (responses []*pb.WatchResponse, err error) {
	revisions, err := h.read(created.Header.Revision)
	for batch := range slices.Chunk(revisions, batchRevisions) {
		pieces := h.fragments(h.complete(slices.Concat(batch...)))
		for i, events := range pieces {
			responses = append(responses, &pb.WatchResponse{
				Header: created.Header, WatchId: created.WatchId, Events: events, Fragment: i < len(pieces)-1,
			})
		}
	}
	return responses, err
}

// read returns the events of the watched keys up to the revision last, grouped by revision.
func (h history) read(last int64) (revisions [][]*mvccpb.Event, err error) {
	for next := h.start; next <= last && err == nil; {
		from := next
		next, err = h.etcd.self.Store.Events(from, batchRevisions, func(rev int64, events []*mvccpb.Event) error {
			events = slices.DeleteFunc(slices.Clone(events), h.ignores)
			if len(events) > 0 && rev <= last {
				revisions = append(revisions, events)
			}
			return nil
		})
		if err == nil && next == from {
			err = mvcc.ErrCompacted // the store was replaced by one with fewer revisions
		}
	}
	return revisions, err
}

// ignores reports whether the key of an event is outside the watched range.
func (h history) ignores(event *mvccpb.Event) bool {
	key, first, end := event.Kv.Key, h.request.Key, h.request.RangeEnd
	if len(first) == 0 {
		first = []byte{0}
	}
	if len(end) == 0 {
		return !bytes.Equal(key, first)
	}
	return bytes.Compare(key, first) < 0 || string(end) != "\x00" && bytes.Compare(key, end) >= 0
}

// complete applies the filters of the watcher to events, and adds the previous pairs if it has requested them.
func (h history) complete(events []*mvccpb.Event) (wanted []*mvccpb.Event) {
	for _, event := range events {
		filter, kv := pb.WatchCreateRequest_NOPUT, event.Kv
		if event.Type == mvccpb.Event_DELETE {
			filter = pb.WatchCreateRequest_NODELETE
		}
		if slices.Contains(h.request.Filters, filter) {
			continue
		}
		if h.request.PrevKv && kv.CreateRevision != kv.ModRevision {
			event = &mvccpb.Event{Type: event.Type, Kv: kv, PrevKv: h.etcd.self.Store.PrevKV(kv.Key, kv.ModRevision-1)}
		}
		wanted = append(wanted, event)
	}
	return wanted
}

// fragments splits the events of a response into messages of limited size, if the watcher allows this.
func (h history) fragments(events []*mvccpb.Event) (pieces [][]*mvccpb.Event) {
	const framingBytes = 6 // at most, for the tag and the length of an event
	limit, size := grpcserver.MessageBytesFor(h.etcd.self.Config.MaxRequestBytes), 0
	for _, event := range events {
		eventBytes := event.SizeVT() + framingBytes
		if len(pieces) == 0 || h.request.Fragment && size+eventBytes >= limit {
			pieces, size = append(pieces, nil), 0
		}
		pieces[len(pieces)-1], size = append(pieces[len(pieces)-1], event), size+eventBytes
	}
	return pieces
}
