package compat

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
)

// This file has the scenarios for watches.

type watchCall struct{ pb.Watch_WatchClient }

// watch opens a stream, and returns when its first watcher is created.
func (tr *trial) watch(n *node, r *pb.WatchCreateRequest) watchCall {
	w := watchCall{must(pb.NewWatchClient(n.conn).Watch(tr.ctx))}
	if created := w.create(r); created.Canceled {
		tr.t.Fatalf("the watcher was refused: %v", created)
	}
	return w
}

func (w watchCall) create(r *pb.WatchCreateRequest) *pb.WatchResponse {
	check(w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	return must(w.Recv())
}

func (w watchCall) requestProgress() {
	check(w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}))
}

// next describes the next response.
func (w watchCall) next() string {
	r, err := w.Recv()
	switch {
	case err != nil:
		return outcome(err)
	case r.Canceled:
		return fmt.Sprint(r.WatchId, " canceled")
	case len(r.Events) == 0:
		return "progress"
	}
	var events []string
	for _, e := range r.Events {
		text := fmt.Sprintf("%v %s", e.Type, e.Kv.Key)
		if e.PrevKv != nil {
			text += fmt.Sprint(" after ", len(e.PrevKv.Value))
		}
		events = append(events, text)
	}
	return strings.Join(events, ", ")
}

// receive reads n events, and describes the responses. If the stream fails, it returns only the code.
func (w watchCall) receive(n int, describe func(*pb.WatchResponse) string) string {
	var responses []string
	for n > 0 {
		r, err := w.Recv()
		if err != nil {
			return status.Code(err).String()
		}
		n -= len(r.Events)
		responses = append(responses, fmt.Sprint(len(r.Events), " events", describe(r)))
	}
	return strings.Join(responses, "; ")
}

func fragmentMark(r *pb.WatchResponse) string {
	if r.Fragment {
		return ", fragment"
	}
	return ""
}

func (*trial) createWatcher(ctx context.Context, n *node) error {
	w, err := pb.NewWatchClient(n.conn).Watch(ctx)
	if err != nil {
		return err
	}
	_ = w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
	return errorOf(w.Recv()) // also the error of Send
}

// catchUpInBatches shows that revisions of other keys do not count, and that the first header is ahead of its events.
func catchUpInBatches(tr *trial) string {
	const rounds, puts = 11, 100
	n := tr.nodes[0]
	first, last := tr.put(n, "other", 1), int64(0)
	for range rounds {
		var calls []*pending
		for range puts {
			calls = append(calls, tr.send(putOf("batched", 1), n))
		}
		for _, call := range calls {
			call.await() // receive notices a put that has failed
		}
		last = tr.put(n, "other", 1)
	}
	w := tr.watch(n, &pb.WatchCreateRequest{Key: []byte("batched"), StartRevision: first})
	return w.receive(rounds*puts, func(r *pb.WatchResponse) string { return fmt.Sprintf(", %d revisions behind", last-r.Header.Revision) })
}

// catchUpOnMuch catches up on 6 MB. Like most clients, the connection accepts messages of up to 4 MiB.
func catchUpOnMuch(fragments bool) func(*trial) string {
	return func(tr *trial) string {
		const revisions = 60
		n, last := tr.nodes[0], int64(0)
		for range revisions {
			last = tr.put(n, "much", 100_000)
		}
		w := tr.watch(n, &pb.WatchCreateRequest{Key: []byte("much"), StartRevision: last - revisions + 1, Fragment: fragments})
		return w.receive(revisions, fragmentMark)
	}
}

// slowWatcher does not read until it lags by more events than the member queues.
func slowWatcher(tr *trial) string {
	const small, large = 200, 60
	n := tr.nodes[0]
	w := tr.watch(n, &pb.WatchCreateRequest{Key: []byte("slow")})
	for range small {
		tr.put(n, "slow", 10_000)
	}
	for range large {
		tr.put(n, "slow", 100_000)
	}
	if got := w.receive(small+large, fragmentMark); !strings.Contains(got, "events") {
		return got
	}
	return "all events"
}

func pastAndPresent(tr *trial) string {
	n := tr.nodes[0]
	remove := func(key string) { must(n.kv.DeleteRange(tr.ctx, &pb.DeleteRangeRequest{Key: []byte(key)})) }
	first := tr.put(n, "h/a", 2)
	tr.put(n, "h/b", 3)
	tr.put(n, "h0", 1)
	remove("h0")
	remove("h/a")
	w := tr.watch(n, &pb.WatchCreateRequest{
		Key: []byte("h/"), RangeEnd: []byte("h0"), StartRevision: first, PrevKv: true,
		Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT},
	})
	past := w.next()
	progress := inBackground(w.next)
	tr.until("a progress request is answered", func() bool { w.requestProgress(); return isClosed(progress.done) })
	remove("h/b")
	present := w.next()
	for present == "progress" {
		present = w.next()
	}
	return past + "; " + progress.result + "; " + present
}

const compactedID = 7

// withCompacted returns a stream with a watcher that is up to date, and one that a compaction has cancelled.
func (tr *trial) withCompacted() watchCall {
	n := tr.nodes[0]
	tr.put(n, "gone", 1)
	tr.erase(n, "gone")
	w := tr.watch(n, &pb.WatchCreateRequest{Key: []byte("k")})
	w.create(&pb.WatchCreateRequest{Key: []byte("gone"), StartRevision: 1, WatchId: compactedID})
	if r := must(w.Recv()); r.CompactRevision == 0 {
		tr.t.Fatalf("got %v, want the response for a compaction", r)
	}
	return w
}

func reuseCompactedID(tr *trial) string {
	return tr.withCompacted().create(&pb.WatchCreateRequest{Key: []byte("k"), WatchId: compactedID}).CancelReason
}

func cancelCompacted(tr *trial) string {
	w := tr.withCompacted()
	check(w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: compactedID}}}))
	answer := inBackground(w.next)
	if !tr.onlyEtcd(func() bool { return isClosed(answer.done) }) {
		return "no response"
	}
	w.requestProgress()
	return answer.result + "; " + w.next()
}

func progressAfterCompacted(tr *trial) string {
	w := tr.withCompacted()
	w.requestProgress()
	return tr.waits(inBackground(w.next))
}

// watchWhileStopping stops the member. The load can only make the watch last longer.
func watchWhileStopping(tr *trial) string {
	n := tr.nodes[0]
	w := tr.watch(n, &pb.WatchCreateRequest{Key: []byte("k")})
	start := time.Now()
	ended := inBackground(func() string {
		s := status.Convert(errorOf(w.Recv()))
		return fmt.Sprintf("%v; server stopped: %v; open for 5 s: %v", s.Code(), strings.Contains(s.Message(), "server stopped"), time.Since(start) > 5*time.Second)
	})
	n.Stop()
	return ended.await()
}

func overtakenWatcher(tr *trial) string {
	n := tr.nodes[0]
	return tr.settled("0 canceled", func() string { // the watcher may be faster than the test
		first, second := tr.put(n, "overtaken", 1), tr.put(n, "other", 1)
		w := tr.watch(n, &pb.WatchCreateRequest{Key: []byte("overtaken"), StartRevision: first})
		must(n.kv.Compact(tr.ctx, &pb.CompactionRequest{Revision: second}))
		return strings.Replace(w.next(), "PUT overtaken", "OK", 1)
	})
}
