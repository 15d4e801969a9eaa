package wide

import (
	"bytes"
	"slices"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

var readCalls = []operation{
	{"get", everywhere, func(t *trial) { t.get(&pb.RangeRequest{}) }},
	{"get serializable", small | large | three, func(t *trial) { t.get(&pb.RangeRequest{Serializable: true}) }},
	{"get at a revision", small | large, func(t *trial) {
		t.get(&pb.RangeRequest{Revision: t.recentChanges().first})
	}},
	{"get on a new connection", small | secure, func(t *trial) {
		t.reconnect()
		t.get(&pb.RangeRequest{})
	}},
	{"get a missing key", small | large, func(t *trial) { t.list(&pb.RangeRequest{Key: t.fresh()}, 0) }},
	{"range of 100 keys", small | large | roles, func(t *trial) { t.list(t.span(100)) }},
	{"range of 20,000 keys", large, func(t *trial) { t.list(t.span(20_000)) }},
	{"range of all keys", small | three | secure, func(t *trial) { t.list(t.span(len(t.keys))) }},
	{"range of all keys", large | notOverHTTP, func(t *trial) { t.list(t.span(len(t.keys))) }},
	{"range as a stream", small | large | notOverHTTP, func(t *trial) {
		got := 0
		var last *mvccpb.KeyValue
		drain(must(t.timed.RangeStream(t.ctx, allKeys(&pb.RangeRequest{}))), func(r *pb.RangeStreamResponse) {
			if pairs := r.RangeResponse.GetKvs(); len(pairs) > 0 {
				got += len(pairs)
				last = pairs[len(pairs)-1]
			}
		})
		want(got, len(t.keys))
		t.wantStored(last)
	}},
	{"range without values", small | large, func(t *trial) {
		r, n := t.span(20_000)
		r.KeysOnly = true
		t.list(r, n)
	}},
	{"range, count", small | large, func(t *trial) {
		r := must(t.timed.Range(t.ctx, allKeys(&pb.RangeRequest{CountOnly: true})))
		want(int(r.Count), len(t.keys))
	}},
	{"range, first page of 500", small | large, func(t *trial) { t.list(allKeys(&pb.RangeRequest{Limit: 500}), 500) }},
	{"range, page at a revision", small | large, func(t *trial) {
		t.list(allKeys(&pb.RangeRequest{Limit: 500, Revision: t.recentChanges().first}), 500)
	}},
	{"range, last 10", small | large, func(t *trial) {
		r := t.best(10, pb.RangeRequest_KEY, pb.RangeRequest_DESCEND)
		want(string(r[0].Key), t.keys[len(t.keys)-1])
	}},
	{"range, newest 10", small | large, func(t *trial) {
		newest := t.recentChanges().last
		want(t.best(10, pb.RangeRequest_MOD, pb.RangeRequest_DESCEND)[0].ModRevision, newest)
	}},
	{"range, oldest", small | large, func(t *trial) {
		want(t.best(1, pb.RangeRequest_CREATE, pb.RangeRequest_ASCEND)[0].CreateRevision, 2)
	}},
	{"range, first 10 by value", small | large, func(t *trial) {
		r := t.best(10, pb.RangeRequest_VALUE, pb.RangeRequest_ASCEND)
		want(string(r[0].Value), string(slices.MinFunc(t.values, bytes.Compare)))
	}},
	{"range, changed since a revision", small | large, func(t *trial) {
		t.list(allKeys(&pb.RangeRequest{MinModRevision: t.recentChanges().first}), changedKeys)
	}},
	{"txn of 100 gets", small | large | roles, func(t *trial) {
		var gets []*pb.RequestOp
		for _, i := range t.written[:100] {
			gets = append(gets, opGet([]byte(t.keys[i])))
		}
		for _, r := range t.txn(&pb.TxnRequest{Success: gets}) {
			t.wantStored(only(r.GetResponseRange().GetKvs()))
		}
	}},
	{"txn that compares a range", small | large, func(t *trial) {
		r, _ := t.span(20_000)
		exist := &pb.Compare{
			Key: r.Key, RangeEnd: r.RangeEnd, Result: pb.Compare_GREATER,
			Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{},
		}
		t.txn(&pb.TxnRequest{Compare: []*pb.Compare{exist}, Success: []*pb.RequestOp{opGet(r.Key)}})
	}},
}

var writeCalls = []operation{
	{"put", everywhere | durable, func(t *trial) { t.put(&pb.PutRequest{Key: t.fresh(), Value: t.someValue()}) }},
	{"put with a lease", small | leases | durable, func(t *trial) {
		t.put(&pb.PutRequest{Key: t.fresh(), Value: t.someValue(), Lease: t.someLease()})
	}},
	{"put with the previous value", small | large | durable, func(t *trial) {
		key, value := t.someKey()
		r := t.put(&pb.PutRequest{Key: key, Value: value, PrevKv: true})
		want(string(r.PrevKv.GetValue()), string(value))
	}},
	{"put of 500 kB", small | three | secure | durable, func(t *trial) {
		t.put(&pb.PutRequest{Key: t.fresh(), Value: t.letters[:500_000]})
	}},
	{"delete", small | large | three | durable, func(t *trial) { t.deleteAll(t.fill(1, noLease), 1, false) }},
	{"delete 1,000 keys", small | large | durable, func(t *trial) { t.deleteAll(t.fill(1000, noLease), 1000, false) }},
	{"delete 1,000 keys with their values", small | durable, func(t *trial) {
		t.deleteAll(t.fill(1000, noLease), 1000, true)
	}},
	{"txn that compares and swaps", everywhere | durable, func(t *trial) {
		key, value := t.someKey()
		same := &pb.Compare{Key: key, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: value}}
		t.txn(&pb.TxnRequest{
			Compare: []*pb.Compare{same},
			Success: []*pb.RequestOp{opPut(key, value, noLease)}, Failure: []*pb.RequestOp{opGet(key)},
		})
	}},
	{"txn of 128 puts", small | large | three | roles | durable, func(t *trial) {
		t.txn(&pb.TxnRequest{Success: t.puts(t.fresh(), txnOps, noLease)})
	}},
	{"compact", small | three | durable, (*trial).compact},
	{"compact", large | notOverHTTP | durable, (*trial).compact},
}

var watchCalls = []operation{
	{"watch, create", small | roles, func(t *trial) {
		t.user = app
		t.watch(t.timed, &pb.WatchCreateRequest{Key: t.fresh()})
	}},
	{"watch, create and cancel 100", small | roles | notOverHTTP, func(t *trial) {
		t.user = app
		stream := must(t.timed.Watch(t.ctx))
		for id := range int64(100) {
			create := &pb.WatchCreateRequest{Key: t.fresh(), WatchId: 1 + id}
			check(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
			want(must(stream.Recv()).Created, true)
			cancel := &pb.WatchCancelRequest{WatchId: 1 + id}
			check(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancel}}))
			want(must(stream.Recv()).Canceled, true)
		}
	}},
	{"watch, progress", small | notOverHTTP, func(t *trial) {
		revision := t.revision()
		stream := t.watch(t.timed, &pb.WatchCreateRequest{Key: t.fresh()})
		t.clock.restart()
		check(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{}}))
		want(must(stream.Recv()).Header.GetRevision(), revision)
	}},
	{"watch, from a put to its event", small | large | three | secure | roles | durable, func(t *trial) {
		t.user = app
		key := t.fresh()
		stream := t.watch(t.timed, &pb.WatchCreateRequest{Key: key})
		t.get(&pb.RangeRequest{}) // with HTTP, the watcher has taken the open connection
		t.clock.restart()
		t.put(&pb.PutRequest{Key: key, Value: t.someValue()})
		wantEvents(stream, 1)
	}},
	{"watch, history", small | large, func(t *trial) {
		r := &pb.WatchCreateRequest{Key: []byte(stored), RangeEnd: end(stored), StartRevision: t.history()}
		wantEvents(t.watch(t.timed, r), changedKeys)
	}},
	{"watch, history with previous values", small | large, func(t *trial) {
		r := &pb.WatchCreateRequest{Key: []byte(stored), RangeEnd: end(stored), StartRevision: t.history()}
		r.PrevKv = true
		wantEvents(t.watch(t.timed, r), changedKeys)
	}},
}

// get reads some stored key as the user app.
func (t *trial) get(r *pb.RangeRequest) {
	key, value := t.someKey()
	r.Key = key
	want(string(t.list(r, 1)[0].Value), string(value))
}

// list reads n stored keys as the user app.
func (t *trial) list(r *pb.RangeRequest, n int) []*mvccpb.KeyValue {
	t.user = app
	pairs := must(t.timed.Range(t.ctx, r)).Kvs
	want(len(pairs), n)
	if n > 0 && !r.KeysOnly {
		t.wantStored(pairs[0])
		t.wantStored(pairs[n-1])
	}
	return pairs
}

// best reads the first n of all stored keys in an order.
func (t *trial) best(n int, by pb.RangeRequest_SortTarget, order pb.RangeRequest_SortOrder) []*mvccpb.KeyValue {
	return t.list(allKeys(&pb.RangeRequest{Limit: int64(n), SortTarget: by, SortOrder: order}), n)
}

func (t *trial) put(r *pb.PutRequest) *pb.PutResponse {
	t.user = app
	response := must(t.timed.Put(t.ctx, r))
	want(response.Header.GetRevision() > 1, true)
	return response
}

// txn executes a transaction whose comparisons must succeed.
func (t *trial) txn(r *pb.TxnRequest) []*pb.ResponseOp {
	t.user = app
	response := must(t.timed.Txn(t.ctx, r))
	want(response.Succeeded, true)
	want(len(response.Responses), len(r.Success))
	return response.Responses
}

func (t *trial) compact() {
	revision := t.write([]byte(scratch), 100, noLease)
	r := must(t.timed.Compact(t.ctx, &pb.CompactionRequest{Revision: revision, Physical: true}))
	want(r.Header.GetRevision(), revision)
}

func (t *trial) deleteAll(prefix []byte, n int, withValues bool) {
	request := &pb.DeleteRangeRequest{Key: prefix, RangeEnd: end(prefix), PrevKv: withValues}
	r := must(t.timed.DeleteRange(t.ctx, request))
	want(int(r.Deleted), n)
	want(len(r.PrevKvs) == n, withValues)
}
