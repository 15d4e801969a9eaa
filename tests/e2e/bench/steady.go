package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	getKeys = 10_000
	putKeys = 100_000
)

// workload is the request that each caller of a closed loop repeats.
type workload struct {
	row     string // value of --rows that selects this workload
	name    string
	request request
}

// workloads returns the workloads of the selected rows.
func (b *bench) workloads() []workload {
	var wanted []workload
	for _, w := range []workload{
		{"put", "put", putOne(putKeys)},
		{"get", "get, linearizable", getOne("get", getKeys)},
		{"get", "get, serializable", getOne("get", getKeys, clientv3.WithSerializable())},
	} {
		if b.wants(w.row) {
			wanted = append(wanted, w)
		}
	}
	return wanted
}

// steady measures workloads on servers with a small store. Both clusters run at the same time, and each workload runs
// first on one of them and immediately afterwards on the other. If the speed of the machine changes slowly, the change
// affects both results alike.
func (b *bench) steady(ctx context.Context) error {
	for round := range b.rounds {
		for _, members := range b.members {
			if err := b.steadyRound(ctx, round, members); err != nil {
				return fmt.Errorf("round %d, %s: %w", round+1, plural(members, "member"), err)
			}
		}
	}
	return nil
}

func (b *bench) steadyRound(ctx context.Context, round, members int) error {
	var clusters []*cluster
	for _, server := range b.order(round) {
		c, err := startWarm(ctx, server, b.dir, members)
		if err != nil {
			return fmt.Errorf("%s: %w", server.name, err)
		}
		defer c.remove()
		clusters = append(clusters, c)
	}
	for _, w := range b.workloads() {
		for _, clients := range b.clients {
			for _, connections := range b.connections {
				row := []string{w.name, plural(members, "member"), plural(clients, "client")}
				if connections > 0 {
					row = append(row, plural(connections, "connection")+" to each")
				}
				for _, c := range clusters {
					loop := closedLoop{
						callers: clients, connections: connections, warmup: b.warmup, duration: b.duration, request: w.request,
					}
					if err := b.repeat(ctx, c, strings.Join(row, ", "), loop); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

// startWarm is like startWith, but also writes the keys for gets and runs a short load. A server is slower in its first
// seconds, mainly because it gets memory from the system. The measurement must not include this.
func startWarm(ctx context.Context, server contender, dir string, members int) (*cluster, error) {
	c, err := startFresh(ctx, server, dir, members)
	if err != nil {
		return nil, err
	}
	if err = fill(ctx, c, "get", getKeys, valueBytes); err == nil {
		_, err = closedLoop{callers: 100, duration: 2 * time.Second, request: putOne(putKeys)}.runAgain(ctx, c)
	}
	if err != nil {
		c.remove()
		return nil, err
	}
	return c, nil
}

// repeat runs a closed loop and records its results.
func (b *bench) repeat(ctx context.Context, c *cluster, row string, loop closedLoop) error {
	result, err := loop.runAgain(ctx, c)
	if err != nil {
		return fmt.Errorf("%s: %s: %w", c.server.name, row, err)
	}
	b.record(c.server, row, metricRate, result.perSecond)
	b.record(c.server, row, metricP50, result.quantile(50))
	b.record(c.server, row, metricP99, result.quantile(99))
	b.record(c.server, row, metricCPU, float64(result.cpu.Nanoseconds())/1000)
	return nil
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
