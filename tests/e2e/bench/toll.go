package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// In the row toll, tollWriters callers overwrite tollKeys keys with values of tollValueBytes.
const tollWriters, tollKeys, tollValueBytes = 64, 100_000, 1000

// metricLostTime is the length of a standstill that would cost as many writes. Unlike the rate during a task, it does
// not reward the task for being slow.
const metricLostTime = "lost time, s"

// toll measures what maintenance costs clients that write as fast as they can.
func (b *bench) toll(ctx context.Context) error {
	return b.turns(func(_ int, server contender) error { return b.tollOn(ctx, server) })
}

func (b *bench) tollOn(ctx context.Context, server contender) error {
	c, err := b.startFilled(ctx, server, sustainedLoad{members: 1, keys: tollKeys, valueBytes: tollValueBytes})
	if err != nil {
		return err
	}
	defer c.remove()
	value := randomValue(rand.New(rand.NewPCG(1, 5)), tollValueBytes)
	if err := scatterHistory(ctx, c, value); err != nil {
		return err
	}
	operator, err := dial(c.endpoints...)
	if err != nil {
		return err
	}
	defer operator.Close()

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var puts atomic.Int64
	var writers routine.Loop
	writers.Start(func(ctx context.Context) { fail(overwriteAtRandom(ctx, c, value, &puts)) })
	defer writers.Stop()
	routine.Sleep(ctx, b.warmup)
	for _, task := range []struct {
		name string
		run  maintain
	}{{"compaction", compactEverything}, {"defragmentation", defragment}} {
		row := fmt.Sprintf("%s, %d writers", task.name, tollWriters)
		got, err := measureToll(ctx, &puts, b.duration, func() error {
			limit := time.AfterFunc(b.limit, func() { fail(errLimit) }) // a deadline would make the task hurry
			defer limit.Stop()
			return task.run(ctx, c, operator)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		b.record(server, row, metricSeconds, got.seconds)
		b.record(server, row, metricRate, got.during)
		b.record(server, row, metricLostTime, (1-got.during/got.usual)*got.seconds)
	}
	return nil
}

// scatterHistory overwrites a random half of the keys, so that a compaction has to change pages all over the file.
func scatterHistory(ctx context.Context, c *cluster, value string) error {
	const perTxn = 100
	order := rand.New(rand.NewPCG(1, 6)).Perm(tollKeys)
	return inParallel(ctx, c, 8, tollKeys/2/perTxn, func(ctx context.Context, client *clientv3.Client, part int) error {
		var puts []clientv3.Op
		for _, key := range order[part*perTxn:][:perTxn] {
			puts = append(puts, clientv3.OpPut(keyName("many", key), value))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return err
	})
}

// overwriteAtRandom counts successful puts until ctx ends. Others are part of the toll: they time out if a task blocks
// the member for long.
func overwriteAtRandom(ctx context.Context, c *cluster, value string, puts *atomic.Int64) error {
	write := func(ctx context.Context, client *clientv3.Client, writer int) error {
		for random := rand.New(rand.NewPCG(uint64(writer), 7)); ctx.Err() == nil; {
			if _, err := client.Put(ctx, keyName("many", random.IntN(tollKeys)), value); err == nil {
				puts.Add(1)
			}
		}
		return nil
	}
	return inParallel(ctx, c, tollWriters, tollWriters, write)
}

// tollResult has the duration of a task, and the puts per second with and without it.
type tollResult struct{ seconds, during, usual float64 }

// measureToll runs a task. The usual rate is that of one period before the task and one after it, because the speed of
// the machine drifts.
func measureToll(ctx context.Context, puts *atomic.Int64, period time.Duration, task func() error) (tollResult, error) {
	wait := func() error { return routine.Sleep(ctx, period) }
	var seconds, rates [3]float64
	for i, phase := range []func() error{wait, task, wait} {
		before, began := puts.Load(), time.Now()
		if err := phase(); err != nil {
			return tollResult{}, cmp.Or(context.Cause(ctx), err)
		}
		seconds[i] = time.Since(began).Seconds()
		rates[i] = float64(puts.Load()-before) / seconds[i]
	}
	if rates[0] == 0 || rates[2] == 0 {
		return tollResult{}, errNothingDone
	}
	return tollResult{seconds: seconds[1], during: rates[1], usual: (rates[0] + rates[2]) / 2}, nil
}
