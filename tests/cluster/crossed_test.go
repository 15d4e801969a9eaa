package cluster_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Many clients send requests concurrently. They share connections with misbehaving clients, which send garbage, cancel
// requests halfway, half-close streams, and ask for too much data or for the keys of others. Each well-behaved client
// has its own keys, lease, watch and user, so it can compare every answer byte by byte with the expected one.
func TestAnswersAreOnesOwn(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		const owners, rounds, troublemakers = 9, 30, 3
		c := cluster.Start(t, cheapPasswords())
		for i := range owners {
			addUser(t, c, fmt.Sprintf("c%d", i))
		}
		addUser(t, c, "mallory")
		enableUsers(t, c)
		web, dial := browser(t, c)
		done := make(chan struct{})
		var trouble, work sync.WaitGroup
		for i := range troublemakers {
			m := c.Member(i % 3)
			made := &troublemaker{t: t, r: rand.New(rand.NewPCG(1, uint64(i))), token: token(t, m, "mallory"),
				conn: m.Client().ActiveConnection(), web: web, dial: dial, url: m.ClientURL()}
			trouble.Go(func() { made.until(done) })
		}
		for i := range owners {
			m := c.Member(i % 3)
			o := &owner{t: t, r: rand.New(rand.NewPCG(2, uint64(i))), name: fmt.Sprintf("c%d", i), number: int64(i), web: web,
				conn: m.Client().ActiveConnection(), url: m.ClientURL(), model: map[string]string{}}
			if i >= owners/2 {
				o.conn = m.NewClient().ActiveConnection()
			}
			o.login(m)
			work.Go(func() { o.run(rounds) })
		}
		work.Wait()
		close(done)
		trouble.Wait()
	})
}

// addUser adds a user who may read and write the keys below name/ and nothing else.
func addUser(t *testing.T, c *cluster.Cluster, name string) {
	t.Helper()
	ctx, client := t.Context(), c.Client()
	_, err := client.UserAdd(ctx, name, "pw")
	wantErr(t, "user add", err, nil)
	_, err = client.RoleAdd(ctx, name)
	wantErr(t, "role add", err, nil)
	_, err = client.RoleGrantPermission(ctx, name, name+"/", name+"0", clientv3.PermissionType(clientv3.PermReadWrite))
	wantErr(t, "grant", err, nil)
	_, err = client.UserGrantRole(ctx, name, name)
	wantErr(t, "grant role", err, nil)
}

func token(t *testing.T, m *cluster.Member, name string) string {
	t.Helper()
	resp, err := m.Client().Authenticate(t.Context(), name, "pw")
	must(t, err)
	return resp.Token
}

// owner is a client with keys that no other client uses. It therefore knows the exact answer to each of its requests.
type owner struct {
	t      *testing.T
	r      *rand.Rand
	name   string
	number int64
	conn   *grpc.ClientConn
	web    *http.Client
	url    string
	token  string
	ctx    context.Context

	model   map[string]string // the expected values of the owner's keys
	changes []string          // all changes of these keys, in the order in which the watch must report them
	leased  []string          // the keys that are attached to the owner's lease
	count   int
	seen    int64 // highest revision in any answer so far
}

func (o *owner) login(m *cluster.Member) {
	o.token = token(o.t, m, o.name)
	o.ctx = withToken(o.t.Context(), o.token)
}

func (o *owner) key() string { return fmt.Sprintf("%s/%d", o.name, o.r.IntN(12)) }

// value returns a new value that contains only the owner's name. Some values are larger than a pooled buffer.
func (o *owner) value() string {
	o.count++
	size := []int{1, 20, 300, 2000, 9000}[o.r.IntN(5)]
	return fmt.Sprintf("%s:%d:%s", o.name, o.count, strings.Repeat(o.name+".", size))
}

func (o *owner) lease() int64 { return 7000 + o.number }
func (o *owner) ttl() int64   { return 100_000 + o.number }

func (o *owner) run(rounds int) {
	_, err := pb.NewLeaseClient(o.conn).LeaseGrant(o.ctx, &pb.LeaseGrantRequest{ID: o.lease(), TTL: o.ttl()})
	o.mustNot(err, "lease grant")
	alive, err := pb.NewLeaseClient(o.conn).LeaseKeepAlive(o.ctx)
	o.mustNot(err, "keep alive")
	watched := make(chan []string, 1)
	o.watch(watched)
	actions := []func(){o.put, o.put, o.put, o.rangeAll, o.rangeStream, o.txn, o.remove, o.requestForeignKeys, o.wrong, o.json,
		o.checkLease, func() { o.keepAlive(alive) }}
	for range rounds {
		actions[o.r.IntN(len(actions))]()
	}
	o.rangeAll()
	o.rangeStream()
	last := o.name + "/end"
	_, err = pb.NewKVClient(o.conn).Put(o.ctx, &pb.PutRequest{Key: []byte(last)})
	o.mustNot(err, "the last put")
	if told := <-watched; !slices.Equal(told, o.changes) {
		o.t.Errorf("%s: the watch reported %d changes, want %d:\n%.2000q\n%.2000q", o.name, len(told), len(o.changes), told, o.changes)
	}
}

func (o *owner) mustNot(err error, what string) {
	if err != nil {
		o.t.Errorf("%s: %s: %v", o.name, what, err)
	}
}

// header checks the response header: revisions must never decrease.
func (o *owner) header(what string, h *pb.ResponseHeader) {
	if h.GetRevision() < o.seen {
		o.t.Errorf("%s: %s at revision %d after one at %d", o.name, what, h.GetRevision(), o.seen)
	}
	o.seen = h.GetRevision()
}

// pair checks a key-value pair against the expected one.
func (o *owner) pair(what string, kv *mvccpb.KeyValue, key, value string) {
	if string(kv.GetKey()) != key || string(kv.GetValue()) != value {
		o.t.Errorf("%s: %s: %.60q = %.60q, want %.60q = %.60q", o.name, what, kv.GetKey(), kv.GetValue(), key, value)
	}
}

func (o *owner) put() {
	key, value := o.key(), o.value()
	req := &pb.PutRequest{Key: []byte(key), Value: []byte(value), PrevKv: true}
	if o.r.IntN(3) == 0 {
		req.Lease = o.lease()
	}
	resp, err := pb.NewKVClient(o.conn).Put(o.ctx, req)
	if err != nil {
		o.mustNot(err, "put")
		return
	}
	o.header("put", resp.Header)
	before, was := o.model[key]
	if was != (resp.PrevKv != nil) {
		o.t.Errorf("%s: put of %s: unexpected previous pair %v", o.name, key, resp.PrevKv)
	} else if was {
		o.pair("put, before", resp.PrevKv, key, before)
	}
	o.changed(key, value, req.Lease != 0)
}

func (o *owner) changed(key, value string, leased bool) {
	o.model[key] = value
	o.changes = append(o.changes, "put "+key+" "+value)
	o.leased = slices.DeleteFunc(o.leased, func(k string) bool { return k == key })
	if leased {
		o.leased = append(o.leased, key)
	}
}

func (o *owner) all(what string, kvs []*mvccpb.KeyValue) {
	if len(kvs) != len(o.model) {
		o.t.Errorf("%s: %s: %d keys, want %d", o.name, what, len(kvs), len(o.model))
	}
	for _, kv := range kvs {
		o.pair(what, kv, string(kv.Key), o.model[string(kv.Key)])
		if !strings.HasPrefix(string(kv.Key), o.name+"/") {
			o.t.Errorf("%s: %s: key %q", o.name, what, kv.Key)
		}
	}
}

func (o *owner) ownRange() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(o.name + "/"), RangeEnd: []byte(o.name + "0")}
}

func (o *owner) rangeAll() {
	resp, err := pb.NewKVClient(o.conn).Range(o.ctx, o.ownRange())
	if err != nil {
		o.mustNot(err, "range")
		return
	}
	o.header("range", resp.Header)
	o.all("range", resp.Kvs)
}

func (o *owner) rangeStream() {
	stream, err := pb.NewKVClient(o.conn).RangeStream(o.ctx, o.ownRange())
	o.mustNot(err, "range stream")
	var kvs []*mvccpb.KeyValue
	for err == nil {
		var piece *pb.RangeStreamResponse
		if piece, err = stream.Recv(); err == nil {
			kvs = append(kvs, piece.RangeResponse.Kvs...)
		}
	}
	if err != io.EOF {
		o.mustNot(err, "range stream")
	}
	o.all("range stream", kvs)
}

func (o *owner) txn() {
	key, value := o.key(), o.value()
	before, was := o.model[key]
	compare := &pb.Compare{Key: []byte(key), Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte(before)}}
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}}
	resp, err := pb.NewKVClient(o.conn).Txn(o.ctx, &pb.TxnRequest{Compare: []*pb.Compare{compare},
		Success: []*pb.RequestOp{get, put, get}, Failure: []*pb.RequestOp{get}})
	if err != nil {
		o.mustNot(err, "txn")
		return
	}
	o.header("txn", resp.Header)
	if resp.Succeeded != was {
		o.t.Errorf("%s: txn on %s: %v, want %v", o.name, key, resp.Succeeded, was)
		return
	}
	if !was {
		if n := len(resp.Responses[0].GetResponseRange().Kvs); n != 0 {
			o.t.Errorf("%s: txn finds %d keys, want none", o.name, n)
		}
		return
	}
	o.pair("txn, before", resp.Responses[0].GetResponseRange().Kvs[0], key, before)
	o.pair("txn, after", resp.Responses[2].GetResponseRange().Kvs[0], key, value)
	o.changed(key, value, false)
}

func (o *owner) remove() {
	key := o.key()
	resp, err := pb.NewKVClient(o.conn).DeleteRange(o.ctx, &pb.DeleteRangeRequest{Key: []byte(key), PrevKv: true})
	if err != nil {
		o.mustNot(err, "delete")
		return
	}
	o.header("delete", resp.Header)
	before, was := o.model[key]
	if was != (resp.Deleted == 1) || len(resp.PrevKvs) != int(resp.Deleted) {
		o.t.Errorf("%s: delete of %s: %d", o.name, key, resp.Deleted)
		return
	}
	if was {
		o.pair("delete", resp.PrevKvs[0], key, before)
		delete(o.model, key)
		o.changes = append(o.changes, "delete "+key)
		o.leased = slices.DeleteFunc(o.leased, func(k string) bool { return k == key })
	}
}

// requestForeignKeys requests the keys of another user, which every member must refuse.
func (o *owner) requestForeignKeys() {
	other := fmt.Sprintf("c%d/", (o.number+1)%9)
	_, err := pb.NewKVClient(o.conn).Range(o.ctx, &pb.RangeRequest{Key: []byte(other), RangeEnd: []byte("d")})
	o.refused("range of another user's keys", err, rpctypes.ErrGRPCPermissionDenied)
	_, err = pb.NewKVClient(o.conn).Put(o.ctx, &pb.PutRequest{Key: []byte(other), Value: []byte(o.name)})
	o.refused("put to another user's key", err, rpctypes.ErrGRPCPermissionDenied)
}

// wrong sends invalid requests. Each must be refused with its own error and not with that of another request.
func (o *owner) wrong() {
	kv := pb.NewKVClient(o.conn)
	_, err := kv.Range(o.ctx, &pb.RangeRequest{})
	o.refused("range of nothing", err, rpctypes.ErrGRPCEmptyKey)
	_, err = kv.Put(o.ctx, &pb.PutRequest{Key: []byte(o.key()), Lease: 99})
	o.refused("put with an unknown lease", err, rpctypes.ErrGRPCLeaseNotFound)
	_, err = kv.Range(o.ctx, &pb.RangeRequest{Key: []byte(o.key()), Revision: 1 << 40})
	o.refused("range at a future revision", err, rpctypes.ErrGRPCFutureRev)
}

func (o *owner) refused(what string, err, want error) {
	if rpctypes.ErrorDesc(err) != rpctypes.ErrorDesc(want) {
		o.t.Errorf("%s: %s: %v, want %v", o.name, what, err, want)
	}
}

// json writes and reads a key through the JSON gateway, as a browser would.
func (o *owner) json() {
	key, value := o.key(), o.value()
	type pair struct {
		Key   []byte `json:"key,omitempty"`
		Value []byte `json:"value,omitempty"`
	}
	var answer struct {
		Message string `json:"message"`
		Kvs     []pair `json:"kvs"`
	}
	for _, step := range []struct {
		path string
		body pair
	}{{"/v3/kv/put", pair{[]byte(key), []byte(value)}}, {"/v3/kv/range", pair{Key: []byte(key)}}} {
		body, err := json.Marshal(step.body)
		o.mustNot(err, "json")
		req, err := http.NewRequestWithContext(o.t.Context(), "POST", o.url+step.path, bytes.NewReader(body))
		o.mustNot(err, "json")
		req.Header.Set("Authorization", o.token)
		resp, err := o.web.Do(req)
		if err != nil {
			o.mustNot(err, "json")
			return
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		o.mustNot(err, "json")
		if err := json.Unmarshal(text, &answer); err != nil || answer.Message != "" {
			o.t.Errorf("%s: %s: %.200q %v", o.name, step.path, text, err)
			return
		}
	}
	if len(answer.Kvs) != 1 || string(answer.Kvs[0].Key) != key || string(answer.Kvs[0].Value) != value {
		o.t.Errorf("%s: json: %.200q, want %s", o.name, answer.Kvs, key)
	}
	o.changed(key, value, false)
}

// checkLease checks the TTL and the keys of the owner's lease.
func (o *owner) checkLease() {
	resp, err := pb.NewLeaseClient(o.conn).LeaseTimeToLive(o.ctx, &pb.LeaseTimeToLiveRequest{ID: o.lease(), Keys: true})
	if err != nil {
		o.mustNot(err, "time to live")
		return
	}
	var keys []string
	for _, key := range resp.Keys {
		keys = append(keys, string(key))
	}
	slices.Sort(keys)
	want := slices.Sorted(slices.Values(o.leased))
	if resp.ID != o.lease() || resp.GrantedTTL != o.ttl() || !slices.Equal(keys, want) {
		o.t.Errorf("%s: lease %d of %d s with %q, want %d of %d s with %q", o.name, resp.ID, resp.GrantedTTL, keys, o.lease(), o.ttl(), want)
	}
}

func (o *owner) keepAlive(stream pb.Lease_LeaseKeepAliveClient) {
	o.mustNot(stream.Send(&pb.LeaseKeepAliveRequest{ID: o.lease()}), "keep alive")
	resp, err := stream.Recv()
	if err != nil || resp.ID != o.lease() || resp.TTL != o.ttl() {
		o.t.Errorf("%s: lease %d kept for %d s, want %d for %d s: %v", o.name, resp.GetID(), resp.GetTTL(), o.lease(), o.ttl(), err)
	}
}

// watch collects all changes of the owner's keys. When the last key has been written, it sends them to done.
func (o *owner) watch(done chan<- []string) {
	stream, err := pb.NewWatchClient(o.conn).Watch(o.ctx)
	o.mustNot(err, "watch")
	ownRange := o.ownRange()
	create := &pb.WatchCreateRequest{Key: ownRange.Key, RangeEnd: ownRange.RangeEnd, PrevKv: true, WatchId: o.lease()}
	o.mustNot(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}), "watch")
	first, err := stream.Recv()
	if err != nil || !first.Created || first.WatchId != o.lease() {
		o.t.Errorf("%s: watch: %v %v", o.name, first, err)
	}
	go func() {
		var changes []string
		before := map[string]string{}
		for {
			resp, err := stream.Recv()
			if err != nil || resp.WatchId != o.lease() {
				o.t.Errorf("%s: watch: %v %v", o.name, resp.GetWatchId(), err)
				done <- changes
				return
			}
			for _, event := range resp.Events {
				key := string(event.Kv.Key)
				if was, ok := before[key]; ok != (event.PrevKv != nil) || ok && string(event.PrevKv.Value) != was {
					o.t.Errorf("%s: watch: change of %s has the wrong previous pair %.100v", o.name, key, event.PrevKv)
				}
				switch {
				case key == o.name+"/end":
					done <- changes
					return
				case event.Type == mvccpb.DELETE:
					changes = append(changes, "delete "+key)
					delete(before, key)
				default:
					changes = append(changes, "put "+key+" "+string(event.Kv.Value))
					before[key] = string(event.Kv.Value)
				}
			}
		}
	}()
}
