package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	metricLongestPut   = "longest put ms"
	metricRemainingPut = "without standstills ms"
	metricOtherSync    = "longest sync in --other-dir ms"
	metricIdleSync     = "the disk: longest sync ms"
)

// waits measures the longest wait of a put during a defragmentation, and how much of it the server has caused.
//
// Meanwhile, this process syncs a file on another file system, which the defragmentation does not use. If such a sync
// is late, or a processor stands still, the whole machine has stalled, and this time does not count. Afterward, the
// disk of the member is synced for the same length of time, without a server.
func (b *bench) waits(ctx context.Context, server contender, store diskStore) error {
	row := "defragmentation under load" + store.label
	var puts *samples
	var start, end time.Time
	var took time.Duration // until the answer; the old file is deleted later
	var other []standstill
	restore := func(c *cluster) error { return b.restore(ctx, c, store.compacted) }
	err := b.withMember(ctx, server, restore, func(c *cluster, operator *clientv3.Client) error {
		clients, closeClients, err := dialMany(c.endpoints, 20)
		if err != nil {
			return err
		}
		defer closeClients()
		writeAll()
		writers := &openLoop{rate: b.rate, clients: clients[:10], request: putDue(1000)}
		readers := &openLoop{rate: b.rate, clients: clients[10:], request: getOne("many", store.keys)}
		load, err := startLoad(ctx, c, b.limit, writers, readers)
		if err != nil {
			return err
		}
		defer load.stop()
		routine.Sleep(ctx, b.warmup)
		puts, start = &writers.samples, time.Now()
		other, err = syncDuring(b.otherDir, func() error {
			err := defragment(ctx, c, operator)
			took = time.Since(start)
			c.awaitDeletions(ctx)
			return err
		})
		end = time.Now()
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", row, err)
	}
	writeAll()
	idle, err := syncDuring(b.dir, func() error { return routine.Sleep(ctx, end.Sub(start)) })
	if err != nil {
		return err
	}
	stalls := b.machine.with(other)
	_, all := puts.beforeAndDuring(start, start, end, nil)
	_, remaining := puts.beforeAndDuring(start, start, end, stalls)
	if all.errors > 0 {
		return fmt.Errorf("%s: %d puts failed: %w", row, all.errors, all.last)
	}
	b.record(server, row, metricSeconds, took.Seconds())
	b.record(server, row, metricLongestPut, all.longest())
	b.record(server, row, metricRemainingPut, remaining.longest())
	b.record(server, row, metricOtherSync, longestMs(other, nil))
	b.record(server, row, metricIdleSync, longestMs(idle, b.machine))
	if b.verbose {
		fmt.Fprintln(os.Stderr, "  from", start.UTC().Format("15:04:05.000"), "longest:", puts.longestWaits(start, end, stalls))
	}
	return nil
}

// syncDuring syncs a file in dir repeatedly while fn runs. It returns the intervals from when each sync was due until
// it ended.
func syncDuring(dir string, fn func() error) (syncs []standstill, err error) {
	file, err := os.CreateTemp(dir, "sync")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	page := make([]byte, 4096)
	done := make(chan error, 1)
	go func() { done <- fn() }()
	for due := time.Now(); len(done) == 0 && err == nil; due = time.Now().Add(syncPause) {
		time.Sleep(time.Until(due))
		if _, err = file.WriteAt(page, 0); err == nil {
			err = file.Sync()
		}
		syncs = append(syncs, standstill{due, time.Now()})
	}
	return syncs, errors.Join(err, <-done)
}

// longestMs returns the length of the longest interval, without the standstills of machine, which may be nil.
func longestMs(intervals []standstill, machine *standstills) float64 {
	longest := time.Duration(0)
	for _, one := range intervals {
		longest = max(longest, one.to.Sub(one.from)-machine.within(one.from, one.to))
	}
	return float64(longest.Microseconds()) / 1000
}
