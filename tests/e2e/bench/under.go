package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// dueKey is the context key for the time at which a request was due.
type dueKey struct{}

// putDue returns a request that writes a random key. keys is the number of different keys. The value begins with the
// time at which the request was due, from which the watchers compute the delay of the event.
func putDue(keys int) request {
	return func(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
		due, _ := ctx.Value(dueKey{}).(time.Time)
		_, err := client.Put(ctx, keyName("load", random.IntN(keys)), stampedValue(random, valueBytes, due))
		return err
	}
}

// watch records the delay of every event of the load until ctx ends.
func (s *samples) watch(ctx context.Context, client *clientv3.Client) {
	for resp := range client.Watch(ctx, "load/", clientv3.WithPrefix()) {
		now := time.Now()
		for _, e := range resp.Events {
			if due, ok := stampOf(e.Kv.Value); ok && e.Type == clientv3.EventTypePut {
				s.add(sample{due: due, took: now.Sub(due)})
			}
		}
	}
}

// maintain is a maintenance operation that runs during a load.
type maintain func(ctx context.Context, c *cluster, operator *clientv3.Client) error

// errLimit means that a row took longer than --limit.
var errLimit = errors.New("not finished within --limit")

// errNoCall means that the server does not support the operation of a row.
var errNoCall = errors.New("the server does not support this operation")

// withoutMaintenance is the prefix for the latencies without maintenance. They are measured under the same load right
// before the maintenance, because the speed of the machine may change within minutes.
const withoutMaintenance = "without maintenance, before "

// under runs a maintenance operation during puts, gets and watches at a fixed rate. It records the latencies during the
// operation and right before it, and the longest sync of the disk before the load. If the operation takes longer than
// --limit, the row has no results.
func (b *bench) under(ctx context.Context, c *cluster, keys int, row string, operation upkeepRow) error {
	writeAll() // otherwise, the kernel might write older data to the disk during the measurement
	runtime.GC()
	typicalSync, longestSync, err := syncTimes(c.dir, b.machine)
	if err != nil {
		return err
	}
	clients, closeClients, err := dialMany(c.endpoints, 30)
	if err != nil {
		return err
	}
	defer closeClients()
	operator, err := dial(c.endpoints...)
	if err != nil {
		return err
	}
	defer operator.Close()
	puts := &openLoop{rate: b.rate, clients: clients[:10], request: putDue(1000)}
	gets := &openLoop{rate: b.rate, clients: clients[10:20], request: getOne("big", keys)}
	serializable := &openLoop{rate: b.rate, clients: clients[20:], request: getOne("big", keys, clientv3.WithSerializable())}
	load, err := startLoad(ctx, c, b.limit, puts, gets, serializable)
	if err != nil {
		return err
	}
	routine.Sleep(ctx, b.warmup)
	quiet := time.Now()
	routine.Sleep(ctx, b.duration)
	status, err := operator.Status(ctx, c.endpoints[0])
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeoutCause(ctx, b.limit, errLimit)
	defer cancel()
	start := time.Now()
	took, err := operation.run(limited, c, operator)
	c.awaitDeletions(limited)
	end := time.Now()
	load.stop()
	b.machine.count(quiet, end)
	switch {
	case err != nil && errors.Is(context.Cause(limited), errLimit):
		b.note("%s, %s: %v; no figures", c.server.name, row, errLimit)
		return nil
	case errors.Is(err, errNoCall):
		b.note("%s, %s: %v", c.server.name, row, errNoCall)
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", row, err)
	}
	if b.verbose {
		fmt.Fprintln(os.Stderr, "  processors stood still for", b.machine.within(start, end), "in", end.Sub(start).Round(time.Second))
		fmt.Fprintf(os.Stderr, "  disk alone: a sync took %v, the longest %v\n", typicalSync, longestSync)
	}
	refused := 0
	for _, kind := range []struct {
		name string
		all  *samples
	}{{"put", &puts.samples}, {"linearizable get", &gets.samples}, {"serializable get", &serializable.samples}, {"watch", &load.events}} {
		before, measured := kind.all.beforeAndDuring(quiet, start, end, b.machine)
		if n := before.errors + measured.errors; n > 0 {
			return fmt.Errorf("%s: %d requests failed: %w", row, n, cmp.Or(measured.last, before.last))
		}
		b.record(c.server, withoutMaintenance+row, kind.name+p99, before.quantile(99))
		b.record(c.server, withoutMaintenance+row, kind.name+longest, before.longest())
		b.record(c.server, row, kind.name+p99, measured.quantile(99))
		b.record(c.server, row, kind.name+longest, measured.longest())
		if b.verbose {
			fmt.Fprintln(os.Stderr, "  longest:", kind.all.longestWaits(start, end, b.machine))
		}
		refused += measured.refused
	}
	b.record(c.server, row, metricRefused, float64(refused))
	b.record(c.server, row, metricTook, took.Seconds())
	b.record(c.server, row, metricDisk, float64(longestSync.Microseconds())/1000)
	b.record(c.server, row, metricFile, float64(status.DbSize)/(1<<30))
	return nil
}

// running is a load that is in progress.
type running struct {
	events   samples // events that any of the watchers received
	loops    sync.WaitGroup
	watchers sync.WaitGroup
	stopLoad context.CancelFunc
	stopAll  context.CancelFunc
	close    func()
}

// startLoad starts the requests, with the given timeout for each, and a watcher on each member.
func startLoad(ctx context.Context, c *cluster, patience time.Duration, loops ...*openLoop) (*running, error) {
	clients, closeClients, err := dialMany(c.endpoints, len(c.endpoints))
	if err != nil {
		return nil, err
	}
	r := &running{close: closeClients}
	loading, stopLoad := context.WithCancel(ctx)
	watching, stopAll := context.WithCancel(ctx)
	r.stopLoad, r.stopAll = stopLoad, stopAll
	for _, client := range clients {
		r.watchers.Go(func() { r.events.watch(watching, client) })
	}
	for _, loop := range loops {
		loop.patience, loop.abort = patience, ctx
		r.loops.Go(func() { loop.run(loading) })
	}
	return r, nil
}

// watchGrace is the time for which the watchers keep receiving events after the last put was answered.
const watchGrace = 2 * time.Second

// stop ends the load after all requests have been answered.
func (r *running) stop() {
	r.stopLoad()
	r.loops.Wait()
	time.Sleep(watchGrace)
	r.stopAll()
	r.close()
	r.watchers.Wait()
}
