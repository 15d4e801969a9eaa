package rpc

import (
	"strconv"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// The server of grpc-go keeps the list of buffers of each message with events, and Deps of earlier releases have no LimitedKV.
func TestNewServer(t *testing.T) {
	f := newFake()
	deps := f.deps()
	deps.LimitedKV = nil
	h := startWith(t, f, deps, Options{ServerOptions: []grpc.ServerOption{grpc.EmptyServerOption{}}})
	c := h.client()
	changes := c.Watch(h.ctx, "k", clientv3.WithCreatedNotify())
	<-changes
	for i := range 20 {
		must(c.Put(h.ctx, "k", strconv.Itoa(i)))(t)
	}
	for next := 0; next < 20; {
		resp, open := <-changes
		if !open {
			t.Fatalf("the watch ended after %d events", next)
		}
		for _, event := range resp.Events {
			if got := string(event.Kv.Value); got != strconv.Itoa(next) {
				t.Fatalf("event %d has the value %q", next, got)
			}
			next++
		}
	}
	if got := must(c.Get(h.ctx, "k", clientv3.WithPrefix()))(t); len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "19" {
		t.Errorf("the range returned %v", got.Kvs)
	}
}
