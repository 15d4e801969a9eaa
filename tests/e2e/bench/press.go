package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// press records one operation under puts at the given rate.
func (b *bench) press(ctx context.Context, c *cluster, row string, rate int, put request, operation maintain) error {
	clients, closeClients, err := dialMany(c.endpoints, connections(tirelessWriters)+1)
	if err != nil {
		return err
	}
	defer closeClients()
	puts := &openLoop{rate: rate, clients: clients[1:], request: put, abort: ctx}
	var load routine.Loop
	load.Start(puts.run)
	routine.Sleep(ctx, b.warmup+b.duration)
	limited, cancel := context.WithCancel(ctx) // like an automatic task, the operation has no deadline to hurry for
	defer cancel()
	defer time.AfterFunc(b.limit, cancel).Stop()
	cpuBefore, errBefore := c.cpuTime()
	start := time.Now()
	err = operation(limited, c, clients[0])
	end := time.Now()
	cpuAfter, errAfter := c.cpuTime()
	load.Stop()
	before, during := puts.samples.beforeAndDuring(start.Add(-b.duration), start, end, b.machine)
	if err := errors.Join(err, errBefore, errAfter, before.last, during.last); err != nil {
		return fmt.Errorf("%s: %w", row, err)
	}
	b.record(c.server, row, metricSeconds, end.Sub(start).Seconds())
	b.record(c.server, row, "server CPU s", (cpuAfter - cpuBefore).Seconds())
	b.record(c.server, row, "put p95 ms", during.quantile(95))
	b.record(c.server, row, "longest put before, ms", before.longest())
	b.record(c.server, row, metricLongestPut, during.longest())
	if b.verbose {
		waits := puts.samples.longestWaits(start, end, b.machine)
		fmt.Fprintln(os.Stderr, "  from", start.UTC().Format("15:04:05.000"), "longest:", waits)
	}
	return nil
}
