package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	metricRestart    = "restart to first read, s"
	metricMemory     = "memory without page cache, MiB"
	metricPut        = "put, p50 ms"
	metricRange      = "range of 1000 keys, p50 ms"
	metricCompaction = "compaction of a tenth, s"
	metricSnapshot   = "snapshot to a client, s"
	metricNewMember  = "state transfer to a new member, s"
)

// scaleMetrics lists the metrics in the order of the chart.
var scaleMetrics = []string{
	metricRestart, metricMemory, metricPut, metricRange, metricCompaction, metricSnapshot, metricNewMember,
}

const (
	rangeKeys    = 1000
	scaleCallers = 10
	// scalePuts is a count instead of a duration, because the faster server would otherwise have more data in all later
	// steps. It exceeds the 5000 log entries that etcd keeps, so that a new member needs a state transfer.
	scalePuts = 10_000
)

func scaleRow(keys int) string { return humanize.Comma(int64(keys)) + " keys" }

// scale measures the metrics that grow with the store, on one member with each of --sizes keys.
func (b *bench) scale(ctx context.Context) error {
	for _, keys := range b.sizes {
		if err := b.turns(func(_ int, server contender) error { return b.scaleTo(ctx, server, keys) }); err != nil {
			return err
		}
	}
	if b.chart == "" {
		return nil
	}
	return os.WriteFile(b.chart, b.results.chart(b.options), 0o644)
}

func (b *bench) scaleTo(ctx context.Context, server contender, keys int) error {
	c, err := startFresh(ctx, server, b.dir, 1)
	if err != nil {
		return err
	}
	defer c.remove()
	if err := fill(ctx, c, "many", keys, valueBytes); err != nil {
		return err
	}
	row := scaleRow(keys)
	loop := closedLoop{callers: scaleCallers, warmup: b.warmup, duration: b.duration, request: getSome("many", keys)}
	ranges, err := loop.runAgain(ctx, c)
	if err != nil {
		return fmt.Errorf("%s: %w", metricRange, err)
	}
	b.record(server, row, metricRange, ranges.quantile(50))
	puts, err := timePuts(ctx, c, putOne(keys))
	if err != nil {
		return fmt.Errorf("%s: %w", metricPut, err)
	}
	b.record(server, row, metricPut, median(puts))
	// Write a tenth of the keys again, so that the compaction has old revisions to delete.
	if err := fill(ctx, c, "many", max(1, keys/10), valueBytes); err != nil {
		return err
	}
	operator, err := dial(c.endpoints...)
	if err != nil {
		return err
	}
	defer operator.Close()
	for _, step := range []struct {
		metric string
		do     func() error
	}{
		{metricCompaction, func() error { return compactAll(ctx, operator) }},
		{metricSnapshot, func() error { return receive(ctx, lowPriority, c.endpoints[0], os.DevNull) }},
		{metricNewMember, func() error { return c.addMember(ctx, operator) }},
	} {
		start := time.Now()
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.metric, err)
		}
		b.record(server, row, step.metric, time.Since(start).Seconds())
	}
	if err := c.removeLast(ctx, operator); err != nil {
		return err
	}
	c.stop()
	took, anonymous, err := c.startTimed(ctx)
	if err != nil {
		return err
	}
	b.record(server, row, metricRestart, took.Seconds())
	b.record(server, row, metricMemory, float64(anonymous)/(1<<20))
	return nil
}

// timePuts sends scalePuts requests, which are the same for each server, and returns their latencies in milliseconds.
func timePuts(ctx context.Context, c *cluster, put request) ([]float64, error) {
	took := make([]float64, scalePuts)
	err := inParallel(ctx, c, scaleCallers, scalePuts, func(ctx context.Context, client *clientv3.Client, n int) error {
		start := time.Now()
		err := put(ctx, client, rand.New(rand.NewPCG(uint64(n), 1)))
		took[n] = time.Since(start).Seconds() * 1000
		return err
	})
	return took, err
}

// getSome returns a request that reads consecutive keys from a random position.
func getSome(prefix string, keys int) request {
	return func(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
		from := keyName(prefix, random.IntN(max(1, keys-rangeKeys)))
		_, err := client.Get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix+"/")), clientv3.WithLimit(rangeKeys))
		return err
	}
}

// addMember adds a learner and waits until it has all data of the cluster. Writes must continue meanwhile: without
// them, a member of etcd 3.7.3 never becomes ready after a state transfer.
func (c *cluster) addMember(ctx context.Context, operator *clientv3.Client) error {
	other, err := newCluster(c.server, c.dir, 1)
	if err != nil {
		return err
	}
	latest, err := operator.Get(ctx, "latest")
	if err != nil {
		return err
	}
	if _, err := operator.MemberAddAsLearner(ctx, other.peers); err != nil {
		return err
	}
	c.endpoints, c.peers = append(c.endpoints, other.endpoints...), append(c.peers, other.peers...)
	process, err := c.startMember(len(c.endpoints)-1, "existing")
	if err != nil {
		return err
	}
	c.processes = append(c.processes, process)
	client, err := dial(other.endpoints...)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		attempt, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		resp, err := client.Get(attempt, "latest", clientv3.WithSerializable())
		cancel()
		switch {
		case err == nil && resp.Header.Revision >= latest.Header.Revision:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		}
		if _, err := operator.Put(ctx, "latest", ""); err != nil {
			return err
		}
		routine.Sleep(ctx, 10*time.Millisecond)
	}
}

// removeLast removes the member that addMember has added.
func (c *cluster) removeLast(ctx context.Context, operator *clientv3.Client) error {
	members, err := operator.MemberList(ctx)
	if err != nil {
		return err
	}
	last := len(c.endpoints) - 1
	for _, m := range members.Members {
		if m.IsLearner {
			if _, err := operator.MemberRemove(ctx, m.ID); err != nil {
				return err
			}
		}
	}
	_ = c.processes[last].Kill()
	c.processes[last].Wait()
	c.endpoints = c.endpoints[:last]
	c.peers = c.peers[:last]
	c.processes = c.processes[:last]
	return nil
}
