package main

import (
	"context"
	"fmt"
)

// Metrics. Their names contain the unit. higherIsBetter tells which of them should be high.
const (
	metricRate      = "requests/s"
	metricP50       = "p50 ms"
	metricP99       = "p99 ms"
	metricCPU       = "server CPU µs/request"
	metricFirstRead = "time to first read ms"
	metricResident  = "resident memory MiB"
	metricAnonymous = "of it not page cache MiB"
	metricTook      = "took s"
	metricFile      = "file before GiB"
	// p99 and longest are suffixes. The metrics with these suffixes begin with a kind of request, such as "put p99 ms".
	p99, longest  = " p99 ms", " longest ms"
	metricRefused = "refused and sent again"
	// metricDisk is the longest sync on the same disk while the servers have no work to do.
	metricDisk = "disk alone: longest sync ms"
)

func higherIsBetter(metric string) bool { return metric == metricRate || metric == metricEvents }

// restart measures the start of servers with many keys. The data is written once, and every round starts with the same
// data.
func (b *bench) restart(ctx context.Context) error {
	row := fmt.Sprintf("restart, %d keys of %d B", b.keys, valueBytes)
	clusters := map[string]*cluster{}
	defer func() {
		for _, c := range clusters {
			c.remove()
		}
	}()
	for _, server := range b.servers {
		c, err := startFresh(ctx, server, b.dir, 1)
		if err != nil {
			return err
		}
		clusters[server.name] = c
		if err := fill(ctx, c, "many", b.keys, valueBytes); err != nil {
			return err
		}
		c.stop()
	}
	return b.turns(func(_ int, server contender) error {
		c := clusters[server.name]
		defer c.stop()
		took, resident, anonymous, err := c.startTimed(ctx)
		if err != nil {
			return err
		}
		b.record(server, row, metricFirstRead, float64(took.Microseconds())/1000)
		b.record(server, row, metricResident, float64(resident)/(1<<20))
		b.record(server, row, metricAnonymous, float64(anonymous)/(1<<20))
		return nil
	})
}
