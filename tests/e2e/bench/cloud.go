package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The values of the row cloud have between leastCloudValue and mostCloudValue bytes.
const leastCloudValue, mostCloudValue = 1000, 3000

// cloud measures the second server with a database that is larger than its memory, on a disk with the limits of a
// basic cloud volume. etcd would need hours for this.
func (b *bench) cloud(ctx context.Context) error {
	limits, err := newCloudLimits(b.dir, b.memberBytes)
	if err != nil {
		return fmt.Errorf("cannot limit the memory and the disk for the row cloud, which needs root on Linux: %w", err)
	}
	defer limits.remove()
	server := b.servers[1]
	if server.ours {
		server.command = slices.Concat(server.command, ourFlags)
	}
	c, err := startFresh(ctx, server, b.dir, 1)
	if err != nil {
		return err
	}
	defer c.remove()
	if err := writeTwice(ctx, c, b.keys); err != nil {
		return err
	}
	c.stop()
	c.server.command = slices.Concat(limits.wrapper(), c.server.command)
	table, err := b.cloudSteps(ctx, c)
	b.note("%s", strings.TrimSpace(renderMarkdown(table)))
	return err
}

// cloudSteps returns a table with the results of all steps, up to the first error.
func (b *bench) cloudSteps(ctx context.Context, c *cluster) (table [][]string, err error) {
	table = [][]string{
		{c.server.name, "took s", "p99 ms", "longest wait ms", "file after it, MB", "heap after it, MiB"},
	}
	for _, step := range []struct {
		name   string
		starts bool
		do     maintain
	}{
		{name: "first read after a clean stop", starts: true},
		{name: "hash, while the member checks its pages", do: hashKV},
		{name: "compaction of half of the revisions", do: compactEverything},
		{name: "at rest", do: rest},
		{name: "first read after kill -9", starts: true},
		{name: "defragmentation", do: defragment},
	} {
		var took time.Duration
		waits := []string{"-", "-"}
		if step.starts {
			took, err = startCold(ctx, c)
		} else {
			took, waits, err = b.underRandomKeys(ctx, c, step.do)
		}
		if err != nil {
			return table, fmt.Errorf("%s: %w", step.name, err)
		}
		file, heap, err := sizesOf(ctx, c)
		if err != nil {
			return table, err
		}
		row := append([]string{step.name, number(took.Seconds())}, waits...)
		row = append(row, fmt.Sprint(file/1e6), fmt.Sprint(heap>>20))
		table = append(table, row)
		if b.verbose {
			fmt.Fprintln(os.Stderr, strings.Join(row, " | "))
		}
	}
	return table, nil
}

func cloudValue(random *rand.Rand) string {
	return strings.Repeat("x", leastCloudValue+random.IntN(mostCloudValue-leastCloudValue))
}

// writeTwice writes each key twice, in a random order. A compaction then deletes from most leaves, but empties few.
func writeTwice(ctx context.Context, c *cluster, keys int) error {
	const perTxn = 100
	order := rand.New(rand.NewPCG(1, 6)).Perm(2 * keys)
	parts := slices.Collect(slices.Chunk(order, perTxn))
	return inParallel(ctx, c, 32, len(parts), func(ctx context.Context, client *clientv3.Client, part int) error {
		random := rand.New(rand.NewPCG(uint64(part), 7))
		var puts []clientv3.Op
		written := map[int]bool{} // a transaction cannot write a key twice
		for _, n := range parts[part] {
			if key := n % keys; !written[key] {
				written[key] = true
				puts = append(puts, clientv3.OpPut(keyName("many", key), cloudValue(random)))
			}
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return err
	})
}

// startCold kills the member if it runs, and starts it without any of its files in memory.
func startCold(ctx context.Context, c *cluster) (time.Duration, error) {
	for _, p := range c.processes {
		_ = p.Kill() // fails only if it has ended
	}
	c.stop()
	if err := evict(c.dir); err != nil {
		return 0, err
	}
	took, _, err := c.startTimed(ctx)
	return took, err
}

// underRandomKeys runs an operation while clients put and get random keys. No request may fail. waits has the p99 and
// the longest wait, each for the slower kind of request.
func (b *bench) underRandomKeys(
	ctx context.Context, c *cluster, do maintain,
) (took time.Duration, waits []string, err error) {
	clients, closeClients, err := dialMany(c.endpoints, 11)
	if err != nil {
		return 0, nil, err
	}
	defer closeClients()
	put := func(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
		_, err := client.Put(ctx, keyName("many", random.IntN(b.keys)), cloudValue(random))
		return err
	}
	get := func(ctx context.Context, client *clientv3.Client, _ *rand.Rand) error {
		_, err := client.Get(ctx, keyName("many", rand.IntN(b.keys))) // the loop's own numbers are the same in each step
		return err
	}
	puts := &openLoop{rate: b.rate, clients: clients[1:6], request: put, abort: ctx}
	gets := &openLoop{rate: b.rate, clients: clients[6:], request: get, abort: ctx}
	var load routine.Loop
	load.Start(puts.run, gets.run)
	limited, cancel := context.WithCancel(ctx) // like an automatic task, the operation has no deadline to hurry for
	defer cancel()
	defer time.AfterFunc(b.limit, cancel).Stop()
	start := time.Now()
	err = do(limited, c, clients[0])
	end := time.Now()
	load.Stop()
	p99, most := 0.0, 0.0
	for _, loop := range []*openLoop{puts, gets} {
		_, during := loop.samples.beforeAndDuring(start, start, end, b.machine)
		if during.errors+during.refused > 0 {
			err = errors.Join(err, fmt.Errorf("%d requests have failed", during.errors+during.refused))
		}
		p99, most = max(p99, during.quantile(99)), max(most, during.longest())
		if b.verbose {
			fmt.Fprintln(os.Stderr, "  from", start.UTC().Format(time.TimeOnly),
				"longest:", loop.samples.longestWaits(start, end, b.machine))
		}
	}
	return end.Sub(start), []string{number(p99), number(most)}, err
}

func rest(ctx context.Context, _ *cluster, _ *clientv3.Client) error {
	return routine.Sleep(ctx, 20*time.Second)
}

func compactEverything(ctx context.Context, _ *cluster, operator *clientv3.Client) error {
	return compactAll(ctx, operator)
}

// sizesOf returns the size of the member's file, and its memory without the page cache.
func sizesOf(ctx context.Context, c *cluster) (file, heap int64, err error) {
	client, err := dial(c.endpoints...)
	if err != nil {
		return 0, 0, err
	}
	defer client.Close()
	status, err := client.Status(ctx, c.endpoints[0])
	if err != nil {
		return 0, 0, err
	}
	_, heap, err = c.memory()
	return status.DbSize, heap, err
}
