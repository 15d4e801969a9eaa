package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Metrics of the row memory.
const (
	// metricProportional counts a page that several processes share only once, if all of them belong to the cluster. Most of these
	// pages contain the program.
	metricProportional  = "memory (PSS), MiB"
	metricPeak          = "peak resident memory, MiB"
	metricPeakAnonymous = "peak without page cache, MiB"
)

// The load of a Kubernetes cluster whose pods are replaced all the time. Both servers get the same number of requests. With a fixed
// duration, the faster server would have to store more.
const (
	churnPods, churnNodes = 3000, 300
	churnCallers          = 16
	churnRequests         = 8000 // in each of the three phases
)

func (b *bench) memory(ctx context.Context) error {
	if err := b.turns(func(_ int, server contender) error { return b.memoryAtRest(ctx, server) }); err != nil {
		return fmt.Errorf("memory at rest: %w", err)
	}
	if err := b.turns(func(_ int, server contender) error { return b.memoryUnderKubernetes(ctx, server) }); err != nil {
		return fmt.Errorf("memory under Kubernetes: %w", err)
	}
	return nil
}

// memoryAtRest measures a new cluster that has had one put, and then no requests for --duration.
func (b *bench) memoryAtRest(ctx context.Context, server contender) error {
	c, err := startFresh(ctx, server, b.dir, 3)
	if err != nil {
		return err
	}
	defer c.remove()
	if err := fill(ctx, c, "rest", 1, valueBytes); err != nil {
		return err
	}
	if err := routine.Sleep(ctx, b.duration); err != nil {
		return err
	}
	proportional, err := c.procBytes("smaps_rollup", "Pss")
	if err != nil {
		return err
	}
	_, anonymous, err := c.memory()
	if err != nil {
		return err
	}
	const row = "at rest, 3 members"
	b.record(server, row, metricProportional, float64(proportional)/(1<<20))
	b.record(server, row, metricMemory, float64(anonymous)/(1<<20))
	return nil
}

// memoryUnderKubernetes measures the peak of one member under the requests of kubernetes.go. The load has three phases. The third one runs
// during a snapshot, a compaction of the first phase, and a defragmentation.
func (b *bench) memoryUnderKubernetes(ctx context.Context, server contender) error {
	c, err := startFresh(ctx, server, b.dir, 1)
	if err != nil {
		return err
	}
	defer c.remove()
	// The kernel records the peak of the resident memory, but not that of its anonymous part.
	var peakAnonymous int64
	var sampler sync.WaitGroup
	sampling, stopSampling := context.WithCancel(ctx)
	sampler.Go(func() {
		for routine.Sleep(sampling, 10*time.Millisecond) == nil {
			_, anonymous, _ := c.memory() // if the process has ended, the requests fail, too
			peakAnonymous = max(peakAnonymous, anonymous)
		}
	})
	err = churn(ctx, c)
	stopSampling()
	sampler.Wait()
	if err != nil {
		return err
	}
	peak, err := c.procBytes("status", "VmHWM")
	if err != nil {
		return err
	}
	row := fmt.Sprintf("kubernetes, %d pods, with maintenance", churnPods)
	b.record(server, row, metricPeak, float64(peak)/(1<<20))
	b.record(server, row, metricPeakAnonymous, float64(peakAnonymous)/(1<<20))
	return nil
}

func churn(ctx context.Context, c *cluster) error {
	all := withRevisions([]*resource{
		{name: "pods", objects: churnPods, bytes: 4096, update: 50, read: 15, list: 1},
		{name: "leases", objects: churnNodes, bytes: 450, update: 8},
		{name: "nodes", objects: churnNodes, bytes: 8192, update: 1, read: 1},
		{name: "replicasets", objects: 40, bytes: 2048, update: 4},
	}) // the remaining 20 % are events
	for _, r := range all {
		if err := r.create(ctx, c); err != nil {
			return err
		}
	}
	watching, err := watchAll(ctx, c, all)
	if err != nil {
		return err
	}
	defer watching.stop()
	client, err := dial(c.endpoints...)
	if err != nil {
		return err
	}
	defer client.Close()
	plane := &controlPlane{resources: all}
	phase := func(seed uint64) error {
		return inParallel(ctx, c, churnCallers, churnRequests, func(ctx context.Context, client *clientv3.Client, n int) error {
			return plane.request(ctx, client, rand.New(rand.NewPCG(uint64(n), seed)))
		})
	}
	if err := phase(1); err != nil {
		return err
	}
	first, err := client.Get(ctx, "revision")
	if err != nil {
		return err
	}
	if err := phase(2); err != nil {
		return err
	}
	maintained := make(chan error, 1)
	go func() { maintained <- maintainOnce(ctx, client, first.Header.Revision) }()
	return errors.Join(phase(3), <-maintained)
}

// maintainOnce receives a snapshot, compacts the history up to a revision, and defragments the member.
func maintainOnce(ctx context.Context, client *clientv3.Client, revision int64) error {
	snapshot, err := client.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, snapshot.Snapshot)
	if err := errors.Join(err, snapshot.Snapshot.Close()); err != nil {
		return err
	}
	if _, err := client.Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil {
		return err
	}
	_, err = client.Defragment(ctx, client.Endpoints()[0])
	return err
}

// procBytes returns the sum of a field of /proc/PID/FILE over all processes.
func (c *cluster) procBytes(file, field string) (sum int64, err error) {
	for _, p := range c.processes {
		path := fmt.Sprintf("/proc/%d/%s", p.PID(), file)
		text, err := os.ReadFile(path)
		if err != nil {
			return 0, err
		}
		_, rest, _ := strings.Cut(string(text), "\n"+field+":")
		value, _, _ := strings.Cut(rest, "kB")
		kilobytes, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s has no size %s", path, field)
		}
		sum += kilobytes << 10
	}
	return sum, nil
}
