package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	largePage = 10_000
	// watchedEvents is the number of events that are read by a watch from an old revision.
	watchedEvents = 100_000
	// answerBytes limits the total size of the pairs that a range returns, and of the events that a watch reads. If the
	// values are large, fewer keys and events are therefore read.
	answerBytes = 64 << 20
	// compactedShare is the share of the revisions that is compacted.
	compactedShare = 0.9
	// idleTime is the duration of a step that does nothing. It shows how much memory the member uses after the
	// maintenance.
	idleTime = 90 * time.Second
)

// storeStep is a row of the table: a single operation during a load of puts.
type storeStep struct {
	name string
	do   func(ctx context.Context, c *cluster, operator *clientv3.Client) error
}

func storeSteps(s synthetic) []storeStep {
	atMost := func(n int) int { return min(n, s.keys, answerBytes/(s.valueBytes+1)) }
	return []storeStep{
		{"range of 1000 keys", getPage(s, atMost(rangeKeys))},
		{"page of 10,000 keys from the middle", getPage(s, atMost(largePage))},
		{"count of all keys", countAll},
		{"watch from an old revision, 100,000 events", watchFrom(2, atMost(watchedEvents))},
		{"status", statusOnce},
		{"hash of the history", hashKV},
		{"space by prefix", inspectUsage},
		{"snapshot to a client", saveSnapshot(lowPriority)},
		{"second member", addAndRemove},
		{"compaction of nine tenths", compactShare(int64(float64(s.revisions) * compactedShare))},
		{"defragmentation", defragment},
		{"nothing, for a while", func(ctx context.Context, _ *cluster, _ *clientv3.Client) error { return routine.Sleep(ctx, idleTime) }},
	}
}

// syntheticStores measures the second server with stores that are so large that clients could not write them within
// minutes.
func (b *bench) syntheticStores(ctx context.Context) error {
	table := [][]string{{"took s · p99 of puts ms · longest ms · most memory without page cache MiB"}}
	for _, s := range b.stores {
		cells, err := b.measureStore(ctx, s)
		if err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
		table[0] = append(table[0], s.String())
		for i, cell := range cells {
			if i+1 == len(table) {
				table = append(table, []string{cell[0]})
			}
			table[i+1] = append(table[i+1], cell[1])
		}
	}
	b.note("%s", strings.TrimSpace(renderMarkdown(table, 1)))
	return nil
}

// measureStore runs all steps on one store, and returns the name and the result of each.
func (b *bench) measureStore(ctx context.Context, s synthetic) (cells [][2]string, err error) {
	dir, err := os.MkdirTemp(b.dir, "large")
	if err != nil {
		return nil, err
	}
	c, err := newCluster(b.servers[1], dir, 1)
	if err != nil {
		return nil, err
	}
	defer c.remove()
	c.quotaBytes = max(c.quotaBytes, 2*int64(s.revisions)*int64(s.valueBytes))
	if err := s.member(ctx, filepath.Join(dir, memberName(0)), memberName(0), c.peers[0]); err != nil {
		return nil, err
	}
	add := func(name, result string, args ...any) {
		cells = append(cells, [2]string{name, fmt.Sprintf(result, args...)})
		if b.verbose {
			fmt.Fprintln(os.Stderr, s, "|", name, "|", cells[len(cells)-1][1])
		}
	}
	start := func(name string) error {
		peak := c.watchMemory()
		took, _, _, err := c.startTimed(ctx)
		add(name, "%s · %d", number(took.Seconds()), peak()>>20)
		return err
	}
	if err := start("first start, without a checkpoint of the keys"); err != nil {
		return cells, err
	}
	for _, step := range storeSteps(s) {
		result, err := b.measureStep(ctx, c, step)
		if err != nil {
			result = err.Error()
		}
		add(step.name, "%s", result)
	}
	began := time.Now()
	c.stop()
	add("stop", "%s", number(time.Since(began).Seconds()))
	if err := start("start after a stop"); err != nil {
		return cells, err
	}
	_ = c.processes[0].Process.Kill()
	c.stop()
	return cells, start("start after kill -9")
}

// measureStep runs a step during a load and summarizes the latencies.
func (b *bench) measureStep(ctx context.Context, c *cluster, step storeStep) (string, error) {
	clients, closeClients, err := dialMany(c.endpoints, 10)
	if err != nil {
		return "", err
	}
	defer closeClients()
	operator, err := dial(c.endpoints...)
	if err != nil {
		return "", err
	}
	defer operator.Close()
	puts := &openLoop{rate: b.rate, clients: clients, request: putDue(1000)}
	load, err := startLoad(ctx, c, b.limit, puts)
	if err != nil {
		return "", err
	}
	routine.Sleep(ctx, b.warmup)
	peak, start := c.watchMemory(), time.Now()
	limited, cancel := context.WithTimeout(ctx, b.limit)
	err = step.do(limited, c, operator)
	broken := limited.Err() != nil
	cancel()
	end := time.Now()
	// A short step may end before the next put is due. The puts of one more second are therefore measured, too.
	routine.Sleep(ctx, time.Second)
	load.stop()
	most := peak() >> 20
	if errors.Is(err, errNoCall) {
		return "-", nil
	} else if err != nil && !broken {
		return "", err
	}
	_, during := puts.samples.beforeAndDuring(start, start, end.Add(time.Second), b.machine)
	took := number(end.Sub(start).Seconds())
	if broken {
		took = "over " + took
	}
	return fmt.Sprintf("%s · %s · %s · %d", took, number(during.quantile(99)), number(during.longest()), most), nil
}

// watchMemory samples the total memory of all processes, without page cache, until the returned function is called.
// That function returns the largest sample.
func (c *cluster) watchMemory() (peak func() int64) {
	ctx, cancel := context.WithCancel(context.Background())
	var most atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			if _, anonymous, err := c.memory(); err == nil {
				most.Store(max(most.Load(), anonymous))
			}
			if routine.Sleep(ctx, 50*time.Millisecond) != nil {
				return
			}
		}
	}()
	return func() int64 { cancel(); <-done; return most.Load() }
}

// getPage reads keys from the middle of the store.
func getPage(s synthetic, keys int) func(context.Context, *cluster, *clientv3.Client) error {
	return func(ctx context.Context, _ *cluster, client *clientv3.Client) error {
		from := keyName("many", s.keys/2+rand.IntN(s.keys/4))
		_, err := client.Get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd("many/")), clientv3.WithLimit(int64(keys)))
		return err
	}
}

func countAll(ctx context.Context, _ *cluster, client *clientv3.Client) error {
	_, err := client.Get(ctx, "many/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	return err
}

func statusOnce(ctx context.Context, c *cluster, client *clientv3.Client) error {
	_, err := client.Status(ctx, c.endpoints[0])
	return err
}

// watchFrom watches from an old revision and returns after the given number of events.
func watchFrom(rev int64, events int) func(context.Context, *cluster, *clientv3.Client) error {
	return func(ctx context.Context, _ *cluster, client *clientv3.Client) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for resp := range client.Watch(ctx, "many/", clientv3.WithPrefix(), clientv3.WithRev(rev)) {
			if err := resp.Err(); err != nil {
				return err
			}
			if events -= len(resp.Events); events <= 0 {
				return nil
			}
		}
		return ctx.Err()
	}
}

func compactShare(rev int64) func(context.Context, *cluster, *clientv3.Client) error {
	return func(ctx context.Context, _ *cluster, client *clientv3.Client) error {
		_, err := client.Compact(ctx, rev, clientv3.WithCompactPhysical())
		return err
	}
}

// addAndRemove adds a learner, which needs a state transfer, and removes it.
func addAndRemove(ctx context.Context, c *cluster, operator *clientv3.Client) error {
	err := c.addMember(ctx, operator)
	if len(c.endpoints) > 1 { // the learner was added, and must be removed even if ctx has ended
		err = errors.Join(err, c.removeLast(context.WithoutCancel(ctx), operator))
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(c.dir, memberName(1))))
}

func (s synthetic) String() string {
	return fmt.Sprintf("%s keys, %s revisions of %s", humanize.Comma(int64(s.keys)), humanize.Comma(int64(s.revisions)), humanize.IBytes(uint64(s.valueBytes)))
}

// parseStores parses a list of the form KEYS:REVISIONS:BYTES,...
func parseStores(list string) (stores []synthetic, err error) {
	for _, text := range strings.Split(list, ",") {
		var s synthetic
		if _, err := fmt.Sscanf(text, "%d:%d:%d", &s.keys, &s.revisions, &s.valueBytes); err != nil || s.keys < 1 || s.revisions < s.keys || s.valueBytes < 0 {
			return nil, fmt.Errorf("%q is not of the form KEYS:REVISIONS:BYTES with at least as many revisions as keys", text)
		}
		stores = append(stores, s)
	}
	return stores, nil
}
