package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// pressedLoad has a short window, so that the store has about the same size for both servers.
var pressedLoad = sustainedLoad{members: 1, keys: 200_000, valueBytes: 1000, window: 5 * time.Second}

// pressed measures defragmentations and snapshots at the highest rate of puts that each server reaches, and at half of
// this rate.
func (b *bench) pressed(ctx context.Context) error {
	save := saveSnapshot(normalPriority) // no processor is idle
	return b.turns(func(_ int, server contender) error {
		c, err := b.startFilled(ctx, server, pressedLoad)
		if err != nil {
			return err
		}
		defer c.remove()
		put := overwrite(pressedLoad.keys, pressedLoad.valueBytes)
		loop := closedLoop{callers: tirelessWriters, warmup: b.warmup, duration: b.duration, request: put}
		highest, err := loop.run(ctx, c)
		if err != nil {
			return err
		}
		half := max(1, int(highest.perSecond/2))
		return errors.Join(
			b.press(ctx, c, "snapshot at half of the highest rate", half, put, save),
			b.press(ctx, c, "defragmentation at half of the highest rate", half, put, defragment),
			b.press(ctx, c, "snapshot at the highest rate", 0, put, save),
			b.press(ctx, c, "defragmentation at the highest rate", 0, put, defragment),
		)
	})
}

// press records one operation under puts at the given rate. If the rate is 0, the writers do not pause.
func (b *bench) press(ctx context.Context, c *cluster, row string, rate int, put request, operation maintain) error {
	clients, closeClients, err := dialMany(c.endpoints, connections(tirelessWriters)+1)
	if err != nil {
		return err
	}
	defer closeClients()
	puts := &openLoop{rate: rate, clients: clients[1:], request: put}
	writers := []func(context.Context){puts.run}
	if rate == 0 {
		writers = nil
		for i := range tirelessWriters {
			writers = append(writers, func(writing context.Context) {
				for random := rand.New(rand.NewPCG(uint64(i), 5)); writing.Err() == nil; {
					due := time.Now()
					err := put(ctx, puts.clients[i%len(puts.clients)], random)
					puts.samples.add(sample{due: due, took: time.Since(due), err: err})
				}
			})
		}
	}
	var load routine.Loop
	load.Start(writers...)
	routine.Sleep(ctx, b.warmup+b.duration)
	limited, cancel := context.WithCancel(ctx) // like an automatic task, the operation has no deadline to hurry for
	defer cancel()
	defer time.AfterFunc(b.limit, cancel).Stop()
	start := time.Now()
	err = operation(limited, c, clients[0])
	end := time.Now()
	load.Stop()
	before, during := puts.samples.beforeAndDuring(start.Add(-b.duration), start, end, b.machine)
	if err := errors.Join(err, before.last, during.last); err != nil {
		return fmt.Errorf("%s: %w", row, err)
	}
	b.record(c.server, row, metricSeconds, end.Sub(start).Seconds())
	b.record(c.server, row, metricRate, float64(before.hist.TotalCount())/b.duration.Seconds())
	b.record(c.server, row, "longest put before, ms", before.longest())
	b.record(c.server, row, metricLongestPut, during.longest())
	if b.verbose {
		waits := puts.samples.longestWaits(start, end, b.machine)
		fmt.Fprintln(os.Stderr, "  from", start.UTC().Format("15:04:05.000"), "longest:", waits)
	}
	return nil
}
