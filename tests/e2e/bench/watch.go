package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Metrics of the watch row.
const (
	metricEvents   = "events/s"
	metricDelay    = "delay p99 ms"
	metricEventCPU = "server CPU µs/event"
)

// fanOut configures the row watch.
type fanOut struct {
	watchers    int
	connections []int
	pings       bool
}

func (f *fanOut) flags(flags *flag.FlagSet) {
	f.connections = []int{50, 1000}
	flags.IntVar(&f.watchers, "watchers", 1000, "number of watchers in the row watch")
	flags.BoolVar(&f.pings, "window-pings", true, "watching clients send pings to measure their flow control windows, as etcd's client does")
	flags.Func("watch-connections", "numbers of connections for the watchers in the row watch (default 50,1000)", func(list string) (err error) {
		f.connections, err = numbers(list)
		return err
	})
}

// audience describes the watchers of one workload. It determines how many events a put causes.
type audience struct {
	name        string
	connections int
	watches     []keyRange // one for each watcher, distributed over the connections
	keys        int        // number of keys, all of which are put equally often
	puts        int        // maximum number of puts in flight; a put ends when all its events have been delivered
}

// keyRange is the range of a watcher. Without an end, it is a single key.
type keyRange struct{ key, end string }

const (
	watchedPrefix = "watched"
	// putsAtOnce is a number of concurrent puts that allows a server to save work by handling several events together.
	putsAtOnce = 32
	// In the mixed workload, one out of ten watchers watches a range of 100 keys, and the others watch one key each.
	keysPerPrefix, prefixShare = 100, 10
)

func (f *fanOut) audiences() []audience {
	all := make([]keyRange, f.watchers)
	for i := range all {
		all[i] = keyRange{watchedPrefix + "/", watchedPrefix + "0"}
	}
	var out []audience
	for _, connections := range f.connections {
		for _, puts := range []int{1, putsAtOnce} {
			out = append(out, audience{
				name:        fmt.Sprintf("%d watchers of a prefix, %s, %s at a time", f.watchers, plural(connections, "connection"), plural(puts, "put")),
				connections: connections, watches: all, keys: 1000, puts: puts,
			})
		}
	}
	return append(out, f.mixed())
}

// mixed returns an audience in which some watchers watch a range of keys, and the others watch one key each. It has as
// many keys as watchers.
func (f *fanOut) mixed() audience {
	a := audience{
		name:        fmt.Sprintf("%d watchers of keys and prefixes, %s", f.watchers, plural(f.connections[0], "connection")),
		connections: f.connections[0], keys: max(f.watchers, keysPerPrefix), puts: putsAtOnce,
	}
	for i := range f.watchers {
		key := keyName(watchedPrefix, i)
		if i%prefixShare == 0 {
			from := i / prefixShare * keysPerPrefix % a.keys
			a.watches = append(a.watches, keyRange{keyName(watchedPrefix, from), keyName(watchedPrefix, from+keysPerPrefix)})
			continue
		}
		a.watches = append(a.watches, keyRange{key: key})
	}
	return a
}

// events returns, for each key, the number of events that a put of this key causes.
func (a *audience) events() []int64 {
	names := make([]string, a.keys) // in key order
	for i := range names {
		names[i] = keyName(watchedPrefix, i)
	}
	events := make([]int64, a.keys+1)
	for _, w := range a.watches {
		from, is := slices.BinarySearch(names, w.key)
		to := from
		if w.end != "" {
			to, _ = slices.BinarySearch(names, w.end)
		} else if is {
			to++
		}
		// For now, events holds only the differences between neighboring keys. The loop below adds them up.
		events[from]++
		events[to]--
	}
	for i := range a.keys {
		events[i+1] += events[i]
	}
	return events[:a.keys]
}

// watching measures the cost of events, on one server after the other.
func (b *bench) watching(ctx context.Context) error {
	for _, a := range b.fanOut.audiences() {
		err := b.turns(func(_ int, server contender) error {
			c, err := startFresh(ctx, server, b.dir, 1)
			if err != nil {
				return err
			}
			defer c.remove()
			return b.deliver(ctx, c, &a)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
	}
	return nil
}

func (b *bench) deliver(ctx context.Context, c *cluster, a *audience) error {
	ctx, cancel := context.WithTimeoutCause(ctx, b.warmup+b.duration+time.Minute, errors.New("not all events arrived in time"))
	defer cancel()
	d := &delivery{audience: a, pings: b.fanOut.pings, perKey: a.events(), wake: make(chan struct{}, 1), delays: newLatencies()}
	d.goal.Store(math.MaxInt64)
	for _, n := range d.perKey {
		d.perPut += float64(n) / float64(a.keys)
	}
	stop, err := d.watch(ctx, strings.TrimPrefix(c.endpoints[0], "http://"))
	if err != nil {
		return err
	}
	defer stop()
	client, err := dial(c.endpoints...)
	if err != nil {
		return err
	}
	defer client.Close()
	putting, stopPutting := context.WithCancel(ctx)
	defer stopPutting()
	failed := make(chan error, a.puts)
	var writers sync.WaitGroup
	for i := range a.puts {
		writers.Go(func() { failed <- d.put(putting, client, uint64(i)) })
	}
	routine.Sleep(ctx, b.warmup)
	cpuBefore, err := c.cpuTime()
	if err != nil {
		return err
	}
	before, start := d.received.Load(), time.Now()
	d.measured.Store(true)
	routine.Sleep(ctx, b.duration)
	d.measured.Store(false)
	events, lasted := float64(d.received.Load()-before), time.Since(start)
	cpuAfter, err := c.cpuTime()
	if err != nil {
		return err
	}
	_, anonymous, err := c.memory()
	if err != nil {
		return err
	}
	stopPutting()
	writers.Wait()
	for range a.puts {
		if err := <-failed; err != nil {
			return err
		}
	}
	// Each event must arrive exactly once.
	if err := d.wait(ctx, 0); err != nil {
		return err
	}
	if more := d.received.Load() - d.sent.Load(); more != 0 {
		return fmt.Errorf("%d more events arrived than were sent", more)
	}
	b.record(c.server, a.name, metricEvents, events/lasted.Seconds())
	b.record(c.server, a.name, metricDelay, d.delays.quantile(99))
	b.record(c.server, a.name, metricEventCPU, float64((cpuAfter-cpuBefore).Microseconds())/events)
	b.record(c.server, a.name, metricMemory, float64(anonymous)/(1<<20))
	return nil
}

// delivery connects the writers and the watchers of an audience. It limits the number of puts whose events are not
// delivered yet, so a slow server gets fewer puts.
type delivery struct {
	*audience
	pings  bool
	perKey []int64 // number of events that a put causes, for each key
	perPut float64 // average over all keys

	sent, received atomic.Int64 // events
	measured       atomic.Bool
	delays         *latencies // time from sending a put to receiving its event; measured for some events

	waiting sync.Mutex    // held by the writer that waits for events; other writers wait for the lock
	goal    atomic.Int64  // number of received events at which the waiting writer continues
	wake    chan struct{} // wakes up the waiting writer
}

// put writes random keys until ctx ends.
func (d *delivery) put(ctx context.Context, client *clientv3.Client, seed uint64) error {
	random := rand.New(rand.NewPCG(seed, 4))
	filler := randomValue(random, valueBytes-stampBytes)
	for ctx.Err() == nil {
		key := random.IntN(d.keys)
		d.sent.Add(d.perKey[key])
		// A started put is always completed, so that the number of expected events is known.
		if _, err := client.Put(context.WithoutCancel(ctx), keyName(watchedPrefix, key), stamp(time.Now())+filler); err != nil {
			return err
		}
		if err := d.wait(ctx, int64(float64(d.puts-1)*d.perPut)); err != nil && context.Cause(ctx) != context.Canceled {
			return err
		}
	}
	return nil
}

// wait blocks until no more than the given number of events are still to arrive.
func (d *delivery) wait(ctx context.Context, onTheWay int64) error {
	d.waiting.Lock()
	defer d.waiting.Unlock()
	defer d.goal.Store(math.MaxInt64)
	for {
		goal := d.sent.Load() - onTheWay
		d.goal.Store(goal)
		if d.received.Load() >= goal {
			return nil
		}
		select {
		case <-d.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// arrived adds n to the number of received events.
func (d *delivery) arrived(n int64) {
	if d.received.Add(n) >= d.goal.Load() {
		select {
		case d.wake <- struct{}{}:
		default:
		}
	}
}
