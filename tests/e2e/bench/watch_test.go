package main

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// TestWatchRow runs all audiences with the prepared server. Every event must arrive, and be counted and timed.
func TestWatchRow(t *testing.T) {
	endpoint := "http://" + ports.Address(t)
	ctx, cancel := context.WithCancel(t.Context())
	var server sync.WaitGroup
	defer server.Wait()
	defer cancel()
	server.Go(func() { _ = servePrepared(ctx, endpoint) })

	c := &cluster{server: contender{name: "prepared"}, endpoints: []string{endpoint}}
	if _, err := c.firstRead(ctx); err != nil {
		t.Fatal(err)
	}
	b := &bench{results: newResults(), options: &options{
		warmup: 10 * time.Millisecond, duration: 200 * time.Millisecond,
		fanOut: fanOut{watchers: 150, connections: []int{3, 20}, pings: true},
	}}
	for _, a := range b.fanOut.audiences() {
		if err := b.deliver(ctx, c, &a); err != nil {
			t.Fatalf("%s: %v", a.name, err)
		}
		for _, metric := range []string{metricEvents, metricDelay} {
			if got := b.results.values[rowMetric{a.name, metric}]["prepared"]; len(got) != 1 || got[0] <= 0 {
				t.Errorf("%s: %s: %v", a.name, metric, got)
			}
		}
	}
	client, err := dial(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// etcd's client must be able to read the output of the prepared server.
	events := client.Watch(ctx, "k")
	putting, stop := context.WithCancel(ctx)
	defer stop()
	var putter sync.WaitGroup
	defer putter.Wait()
	// The puts are repeated, because the watcher does not receive those before its creation.
	putter.Go(func() {
		for putting.Err() == nil {
			_, _ = client.Put(putting, "k", "v")
		}
	})
	response := <-events
	stop()
	if len(response.Events) != 1 || response.Events[0].Type != clientv3.EventTypePut || string(response.Events[0].Kv.Value) != "v" {
		t.Errorf("%+v", response)
	}
}

func TestAudienceEvents(t *testing.T) {
	a := (&fanOut{watchers: 1000, connections: []int{1}}).mixed()
	events := a.events()
	// Each key is in the ranges of ten watchers. Nine out of ten keys also have a watcher of their own.
	if got := []int64{events[0], events[1], events[100], events[999]}; !slices.Equal(got, []int64{10, 11, 10, 11}) {
		t.Errorf("events of a put: %v", got)
	}
}
