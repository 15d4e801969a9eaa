package main

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A server that stalls for a second delays all requests that are due in that second. Each of them must be counted, with
// the time from when it was due until the end of the stall.
func TestOpenLoopCountsFromWhenRequestsWereDue(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		started := time.Now()
		loop := &openLoop{
			rate: 100, clients: []*clientv3.Client{nil},
			request: func(context.Context, *clientv3.Client, *rand.Rand) error {
				if since := time.Since(started); since >= time.Second && since < 2*time.Second {
					time.Sleep(2*time.Second - since)
				}
				return nil
			},
		}
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second-time.Millisecond)
		defer cancel()
		loop.run(ctx)
		_, measured := loop.samples.beforeAndDuring(started, started, time.Now(), nil)
		if n := measured.hist.TotalCount(); n != 400 {
			t.Errorf("%d requests in 4 s, want 400 at 100/s", n)
		}
		if longest := measured.longest(); longest < 999 || longest > 1001 {
			t.Errorf("the longest wait is %v ms, want 1000", longest)
		}
		// A quarter of the requests are due during the stall, and half of these wait for more than 500 ms.
		if p := measured.quantile(87.5); p < 480 || p > 520 {
			t.Errorf("the 87.5th percentile is %v ms, want 500", p)
		}
		if p := measured.quantile(74); p > 0.01 {
			t.Errorf("the 74th percentile is %v ms, although most requests did not wait", p)
		}
	})
}

// A refused request is sent again until it succeeds. Its latency includes all attempts.
func TestOpenLoopRetries(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		started := time.Now()
		loop := &openLoop{
			rate: 10, clients: []*clientv3.Client{nil},
			request: func(context.Context, *clientv3.Client, *rand.Rand) error {
				if time.Since(started) < 500*time.Millisecond {
					return errors.New("too many requests")
				}
				return nil
			},
		}
		ctx, cancel := context.WithTimeout(t.Context(), 950*time.Millisecond)
		defer cancel()
		loop.run(ctx)
		_, measured := loop.samples.beforeAndDuring(started, started, time.Now(), nil)
		if measured.errors != 0 || measured.longest() < 499 || measured.refused == 0 {
			t.Errorf("%d failed, longest %v ms, %d retried", measured.errors, measured.longest(), measured.refused)
		}
	})
}

func TestOpenLoopDoesNotRetryAfterAnAbort(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		started := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		loop := &openLoop{
			rate: 10, clients: []*clientv3.Client{nil}, abort: ctx,
			request: func(context.Context, *clientv3.Client, *rand.Rand) error { return errors.New("refused") },
		}
		if loop.run(ctx); time.Since(started) != time.Second {
			t.Errorf("the loop has ended after %v, want 1s", time.Since(started))
		}
	})
}

func TestLongestWaits(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := &samples{}
	for i, took := range []int{3, 9, 4, 7, 100} { // the last one is due after the end of the interval
		due := start.Add(time.Duration(i) * 60 * time.Millisecond)
		s.add(sample{due: due, took: time.Duration(took) * time.Millisecond})
	}
	if got, want := s.longestWaits(start, start.Add(240*time.Millisecond), nil), "9ms at 03:04:05.060, 7ms at 03:04:05.180"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestFailuresAreNotNumbers(t *testing.T) {
	part := newLatencies()
	part.record(time.Millisecond, nil)
	part.record(time.Millisecond, errors.New("no leader"))
	if _, err := summarize([]*latencies{part}, time.Second, 0); err == nil || !strings.Contains(err.Error(), "no leader") {
		t.Errorf("a failed request was counted as a fast one: %v", err)
	}
}

func TestReport(t *testing.T) {
	o := &options{servers: [2]contender{{name: "old"}, {name: "new"}}}
	r := newResults()
	for round, slow := range []float64{1, 1, 10} { // in the third round, the machine was busy
		r.add("old", "put", metricRate, 100/slow)
		r.add("new", "put", metricRate, 200/slow)
		r.add("old", "put", metricP99, 3*slow)
		r.add("new", "put", metricP99, 3*slow+0.01*float64(round))
	}
	r.add("old", "get", metricRate, 100)
	r.add("new", "get", metricRate, 50)
	want := `| old · new · ratio |       requests/s |             p99 ms |
|-------------------|-----------------:|-------------------:|
| put               | 100 · 200 · 2.00 | 3.00 · 3.01 · 1.00 |

| old · new · ratio |              requests/s |
|-------------------|------------------------:|
| get               | 100 · 50.0 · 0.50 worse |

`
	if got := r.markdown(o); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := median([]float64{4, 1, 3, 2}); got != 2.5 {
		t.Errorf("median of an even number of values: %v", got)
	}
}

func TestOptions(t *testing.T) {
	for _, args := range []string{
		"--etcd /nonexistent", "--rows put,nothing", "--clients 0", "--members x", "--size 1", "--size many", "--rounds 0", "--names one", "extra",
	} {
		if _, err := parseOptions(append([]string{"--etcd=/bin/sh", "--upkeep=/bin/sh"}, strings.Fields(args)...)); err == nil {
			t.Errorf("%s: want an error", args)
		}
	}
	o, err := parseOptions([]string{"--etcd=/bin/sh", "--upkeep=/bin/sh --extra x", "--size=2GiB", "--clients=1,7"})
	if err != nil || o.sizeBytes != 2<<30 || len(o.servers[1].command) != 3 || o.clients[1] != 7 {
		t.Errorf("%+v, %v", o, err)
	}
}

func TestFelt(t *testing.T) {
	o := &options{servers: [2]contender{{name: "old"}, {name: "new"}}}
	r := newResults()
	const row = "defrag, 1.0 GiB"
	for _, kind := range []struct {
		name                       string
		without, old, new          float64 // p99
		longestWithout, oldL, newL float64
	}{
		{"put", 2, 30, 2, 5, 900, 19},
		{"get", 2, 3, 2.5, 5, 7, 6},
	} {
		for server, values := range map[string][2]float64{"old": {kind.old, kind.oldL}, "new": {kind.new, kind.newL}} {
			r.add(server, withoutMaintenance+row, kind.name+p99, kind.without)
			r.add(server, withoutMaintenance+row, kind.name+longest, kind.longestWithout)
			r.add(server, row, kind.name+p99, values[0])
			r.add(server, row, kind.name+longest, values[1])
		}
	}
	r.add("old", row, metricTook, 3)
	r.add("new", row, metricTook, 8)
	r.add("old", row, metricDisk, 4)
	r.add("new", row, metricDisk, 6)
	r.add("new", "inspect", metricTook, 1)
	want := `
The targets are a p99 of at most 1.5 times that without maintenance, and no wait of 20 ms or more.

| maintenance     | old: p99 / without | longest wait ms | took s | within the targets | new: p99 / without | longest wait ms | took s | within the targets | disk alone: longest sync ms |
|-----------------|-------------------:|----------------:|-------:|-------------------:|-------------------:|----------------:|-------:|-------------------:|----------------------------:|
| defrag, 1.0 GiB |               15.0 |             900 |   3.00 |                 no |               1.25 |            19.0 |   8.00 |                yes |                        5.00 |
| inspect         |                  - |               - |      - |                  - |                  - |               - |   1.00 |                  - |                           - |
`
	if got := r.effects(o); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := newResults().effects(o); got != "" {
		t.Errorf("want no table without maintenance rows, got %q", got)
	}
	if got := r.markdown(o); strings.Contains(got, "defrag") {
		t.Errorf("a row is shown in both tables:\n%s", got)
	}
}

// A late sync on another file system counts as a standstill, but only once if a processor stood still at the same time.
func TestLateSyncsAreStandstills(t *testing.T) {
	start := time.Now()
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	machine := &standstills{all: []standstill{{at(10), at(30)}, {at(80), at(90)}}}
	syncs := []standstill{{at(0), at(2)}, {at(20), at(40)}, {at(42), at(45)}, {at(50), at(60)}}
	if got := machine.with(syncs).within(at(0), at(100)); got != 50*time.Millisecond {
		t.Errorf("the machine stood still for %v, want 50ms", got)
	}
}

// Two processors can stand still at the same time, so the reported standstills overlap. Together, they cover the time
// from 10 ms to 36 ms and from 50 ms to 60 ms. These times must not count as latency, but the time between them must.
func TestStandstillsDoNotCount(t *testing.T) {
	start := time.Now()
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	machine := &standstills{}
	for _, one := range []standstill{{at(12), at(20)}, {at(24), at(30)}, {at(10), at(36)}, {at(50), at(57)}, {at(55), at(60)}} {
		machine.add(one)
	}
	for _, c := range []struct{ due, took, counts int }{
		{due: 0, took: 9, counts: 9},
		{due: 5, took: 33, counts: 7},
		{due: 20, took: 18, counts: 2},
		{due: 8, took: 60, counts: 24},
		{due: 37, took: 8, counts: 8},
	} {
		var s samples
		s.add(sample{due: at(c.due), took: time.Duration(c.took) * time.Millisecond})
		before, during := s.beforeAndDuring(start, at(46), at(100), machine)
		if got := max(before.longest(), during.longest()); math.Abs(got-float64(c.counts)) > 0.1 {
			t.Errorf("a request due at %d and answered after %d ms counts with %v ms, want %d", c.due, c.took, got, c.counts)
		}
		if held := before.hist.TotalCount() == 0; held != (c.due+c.took >= 46) {
			t.Errorf("a request due at %d and answered after %d ms: could maintenance that started at 46 have delayed it? Got %v", c.due, c.took, held)
		}
	}
	machine.count(at(0), at(40))
	machine.count(at(100), at(200))
	if got, want := machine.report(), "stood still 1 times, for at most 26ms,"; !strings.Contains(got, want) {
		t.Errorf("the report is %q, want it to contain %q", got, want)
	}
}
