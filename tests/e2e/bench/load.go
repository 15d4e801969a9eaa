package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// request is one operation of a workload. Each caller has its own source of random numbers.
type request func(ctx context.Context, client *clientv3.Client, random *rand.Rand) error

// latencies is a histogram in microseconds, up to ten minutes.
type latencies struct {
	mu     sync.Mutex
	hist   *hdrhistogram.Histogram
	errors int
	last   error
	// refused counts answers such as "too many requests", which a stalled server returns. The request is sent again,
	// and its latency includes the retries.
	refused int
}

func newLatencies() *latencies {
	return &latencies{hist: hdrhistogram.New(1, (10 * time.Minute).Microseconds(), 3)}
}

func (l *latencies) record(took time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// This fails only for times of more than ten minutes, which the histogram cannot record.
	_ = l.hist.RecordValue(max(1, took.Microseconds()))
	if err != nil {
		l.errors++
		l.last = err
	}
}

// quantile returns a quantile in milliseconds.
func (l *latencies) quantile(q float64) float64 {
	return float64(l.hist.ValueAtQuantile(q)) / 1000
}

func (l *latencies) longest() float64 { return float64(l.hist.Max()) / 1000 }

// closedLoop runs n callers. Each of them sends one request after another, first during a warm-up that is not measured,
// and then for a given duration.
type closedLoop struct {
	callers int
	// connections is the number of etcd clients that the callers share. Each client distributes its requests over all
	// members. If it is 0, every ten callers share a client, and each client uses a single member.
	connections int
	warmup      time.Duration
	duration    time.Duration
	request     request
}

type loopResult struct {
	*latencies
	requests  int64
	perSecond float64
	cpu       time.Duration // processor time of the servers per request
}

func (l closedLoop) run(ctx context.Context, c *cluster) (*loopResult, error) {
	dial, n := dialMany, connections(l.callers)
	if l.connections > 0 {
		dial, n = dialEach, l.connections
	}
	clients, closeClients, err := dial(c.endpoints, n)
	if err != nil {
		return nil, err
	}
	defer closeClients()
	ctx, cancel := context.WithTimeout(ctx, l.warmup+l.duration+time.Minute)
	defer cancel()

	var phase atomic.Int32 // 0 warm-up, 1 measured, 2 finished
	var wait sync.WaitGroup
	parts := make([]*latencies, l.callers)
	for i := range l.callers {
		parts[i] = newLatencies()
		wait.Go(func() {
			random := rand.New(rand.NewPCG(uint64(i), 1))
			client := clients[i%len(clients)]
			for phase.Load() < 2 && ctx.Err() == nil {
				counted := phase.Load() == 1
				start := time.Now()
				err := l.request(ctx, client, random)
				if counted && phase.Load() == 1 {
					parts[i].record(time.Since(start), err)
				}
			}
		})
	}
	routine.Sleep(ctx, l.warmup)
	before, err := c.cpuTime()
	start := time.Now()
	phase.Store(1)
	routine.Sleep(ctx, l.duration)
	phase.Store(2)
	lasted := time.Since(start)
	after, cpuErr := c.cpuTime()
	wait.Wait()
	if err == nil {
		err = cpuErr
	}
	if err != nil {
		return nil, err
	}
	return summarize(parts, lasted, after-before)
}

// errNothingDone means that no request was answered, because the machine was too busy or the cluster had no leader for
// too long.
var errNothingDone = errors.New("no request was answered while it was measured")

// attempts is the number of times that a load is tried if no request is answered.
const attempts = 3

// runAgain is like run, but tries again if no request was answered.
func (l closedLoop) runAgain(ctx context.Context, c *cluster) (*loopResult, error) {
	for try := 1; ; try++ {
		result, err := l.run(ctx, c)
		if !errors.Is(err, errNothingDone) || try == attempts {
			return result, err
		}
	}
}

func summarize(parts []*latencies, lasted, cpu time.Duration) (*loopResult, error) {
	all := newLatencies()
	for _, part := range parts {
		all.hist.Merge(part.hist)
		all.errors += part.errors
		if part.last != nil {
			all.last = part.last
		}
	}
	n := all.hist.TotalCount()
	if all.errors > 0 {
		return nil, fmt.Errorf("%d of %d requests failed: %w", all.errors, n, all.last)
	}
	if n == 0 {
		return nil, errNothingDone
	}
	return &loopResult{
		latencies: all, requests: n, perSecond: float64(n) / lasted.Seconds(), cpu: cpu / time.Duration(n),
	}, nil
}

// connections returns the number of connections for a number of callers. With too many callers on one connection, the
// callers would wait for each other, and the client would be the bottleneck.
func connections(callers int) int { return max(1, callers/10) }

// openLoop sends requests at a fixed rate, whether or not earlier ones have been answered. The latency of a request is
// the time from when it was due until it succeeded.
type openLoop struct {
	rate     int // per second
	clients  []*clientv3.Client
	request  request
	patience time.Duration // timeout of one request; 0 means 5 minutes
	// abort, if set, ends the requests in flight. After Ctrl-C, no server is left that could answer them.
	abort    context.Context
	inflight sync.WaitGroup
	samples  samples
}

// A refused request is sent again after a pause. The pause doubles with every attempt, from shortestRetry up to
// longestRetry, as in an application. Otherwise, the retries would dominate the measurement.
const (
	shortestRetry = 50 * time.Millisecond
	longestRetry  = time.Second
)

// maxInflight limits the memory of this process if the server never answers.
const maxInflight = 100_000

// run sends requests until ctx ends, and returns when all of them have been answered.
func (l *openLoop) run(ctx context.Context) {
	interval := time.Second / time.Duration(l.rate)
	slots := make(chan struct{}, maxInflight)
	abort := cmp.Or(l.abort, context.WithoutCancel(ctx))
	due := time.Now()
	for n := 0; ; n++ {
		if wait := time.Until(due); wait > 0 {
			routine.Sleep(ctx, wait)
		}
		if ctx.Err() != nil {
			break
		}
		slots <- struct{}{} // may block, but the latency counts from when the request was due
		one := sample{due: due}
		client, seed := l.clients[n%len(l.clients)], uint64(n)
		l.inflight.Go(func() {
			defer func() { <-slots }()
			timeout, cancel := context.WithTimeout(abort, cmp.Or(l.patience, 5*time.Minute))
			defer cancel()
			timeout = context.WithValue(timeout, dueKey{}, one.due)
			random := rand.New(rand.NewPCG(seed, 2))
			one.err = l.request(timeout, client, random)
			for wait := shortestRetry; one.err != nil && timeout.Err() == nil; wait = min(2*wait, longestRetry) {
				one.refused++
				routine.Sleep(timeout, wait)
				one.err = l.request(timeout, client, random)
			}
			one.took = time.Since(one.due)
			l.samples.add(one)
		})
		due = due.Add(interval)
	}
	l.inflight.Wait()
}

const valueBytes = 256

// randomValue returns a value that does not compress.
func randomValue(random *rand.Rand, size int) string {
	value := make([]byte, size)
	for i := 0; i+8 <= size; i += 8 {
		n := random.Uint64()
		for j := range 8 {
			value[i+j] = byte(n >> (8 * j))
		}
	}
	return string(value)
}

func keyName(prefix string, n int) string { return fmt.Sprintf("%s/%010d", prefix, n) }

// putOne returns a request that writes a random key. keys is the number of different keys.
func putOne(keys int) request {
	return func(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
		_, err := client.Put(ctx, keyName("load", random.IntN(keys)), randomValue(random, valueBytes))
		return err
	}
}

// getOne returns a request that reads a random key. keys is the number of different keys.
func getOne(prefix string, keys int, opts ...clientv3.OpOption) request {
	return func(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
		_, err := client.Get(ctx, keyName(prefix, random.IntN(keys)), opts...)
		return err
	}
}

// fill writes the keys prefix/0 to prefix/n-1 as fast as the server accepts them, many in each transaction.
func fill(ctx context.Context, c *cluster, prefix string, n, valueSize int) error {
	perTxn := max(1, min(100, 512<<10/valueSize))
	return inParallel(ctx, c, 32, (n+perTxn-1)/perTxn, func(ctx context.Context, client *clientv3.Client, part int) error {
		random := rand.New(rand.NewPCG(uint64(part), 3))
		var puts []clientv3.Op
		for i := part * perTxn; i < min(n, (part+1)*perTxn); i++ {
			puts = append(puts, clientv3.OpPut(keyName(prefix, i), randomValue(random, valueSize)))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return err
	})
}

// inParallel calls fn for the parts 0 to n-1, with the given number of concurrent callers.
func inParallel(
	ctx context.Context, c *cluster, callers, n int, fn func(ctx context.Context, client *clientv3.Client, part int) error,
) error {
	clients, closeClients, err := dialMany(c.endpoints, connections(callers))
	if err != nil {
		return err
	}
	defer closeClients()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wait sync.WaitGroup
	for i := range callers {
		wait.Go(func() {
			for ctx.Err() == nil {
				part := int(next.Add(1) - 1)
				if part >= n {
					return
				}
				if err := fn(ctx, clients[i%len(clients)], part); err != nil {
					cancel(err)
				}
			}
		})
	}
	wait.Wait()
	return context.Cause(ctx)
}
