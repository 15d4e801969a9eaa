package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// single measures the puts of one client on three members. Such a put mostly waits for threads to wake up, and passes
// more of them if the client is connected to a follower. So the row measures both cases, and counts the wake-ups.
func (b *bench) single(ctx context.Context) error {
	return b.turns(func(_ int, server contender) error {
		c, err := startFresh(ctx, server, b.dir, 3)
		if err != nil {
			return err
		}
		defer c.remove()
		leader, err := c.leaderIndex(ctx)
		if err != nil {
			return err
		}
		for i, role := range []string{"the leader", "a follower"} {
			one := *c
			one.endpoints = c.endpoints[(leader+i)%3:][:1]
			row := "put, 3 members, 1 client of " + role
			_, _ = closedLoop{callers: 1, duration: b.warmup, request: putOne(putKeys)}.run(ctx, &one) // the next loop reports errors
			before := c.wakeUps()
			result, err := closedLoop{callers: 1, duration: b.duration, request: putOne(putKeys)}.run(ctx, &one)
			if err != nil {
				return err
			}
			b.record(server, row, metricRate, result.perSecond)
			b.record(server, row, metricP99, result.quantile(99))
			b.record(server, row, metricCPU, float64(result.cpu.Nanoseconds())/1000)
			b.record(server, row, "wake-ups/request", float64(c.wakeUps()-before)/float64(result.requests))
		}
		return nil
	})
}

// leaderIndex returns the position of the leader in endpoints.
func (c *cluster) leaderIndex(ctx context.Context) (int, error) {
	client, err := dial(c.endpoints...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	for i, endpoint := range c.endpoints {
		if status, err := client.Status(ctx, endpoint); err != nil || status.Leader == status.Header.MemberId {
			return i, err
		}
	}
	return 0, fmt.Errorf("%s has no leader", c.server.name)
}

// wakeUps returns how often the threads of all processes have slept so far. It counts only on Linux.
func (c *cluster) wakeUps() (count int) {
	for _, p := range c.processes {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.PID()))
		for _, thread := range threads {
			status, _ := os.ReadFile(thread) // the thread may have ended
			_, rest, _ := strings.Cut(string(status), "\nvoluntary_ctxt_switches:\t")
			text, _, _ := strings.Cut(rest, "\n")
			n, _ := strconv.Atoi(text)
			count += n
		}
	}
	return count
}
