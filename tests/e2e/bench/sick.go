package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// The client of the row sick starts sickRequests in sickFor, puts and gets in turn, each with sickTimeout.
	sickRequests = 1000
	sickFor      = 25 * time.Second
	sickTimeout  = 5 * time.Second
	// sickLate is the time after the fault from which failures also count as late.
	sickLate = 10 * time.Second
	// sickSettle is the time between the first election and the fault.
	sickSettle = 3 * time.Second
)

// sick measures what one sick member of three costs a client with all endpoints.
func (b *bench) sick(ctx context.Context) error {
	for _, f := range memberFaults {
		for round := range b.rounds {
			if err := b.sickRound(ctx, f); err != nil {
				return fmt.Errorf("%s, round %d: %w", f.name, round+1, err)
			}
		}
	}
	return nil
}

// sickRound applies a fault to a leader and to a follower of both servers. The load is light, so the four clusters run
// side by side.
func (b *bench) sickRound(ctx context.Context, f memberFault) error {
	type trial struct {
		server contender
		role   string
		outage outage
		err    error
	}
	var trials []*trial
	var running sync.WaitGroup
	defer running.Wait()
	for _, role := range []string{"leader", "follower"} {
		for _, server := range b.servers {
			c, err := startFresh(ctx, server, b.dir, 3) // one at a time, so that no two choose the same port
			if err != nil {
				return fmt.Errorf("%s: %w", server.name, err)
			}
			t := &trial{server: server, role: role}
			trials = append(trials, t)
			running.Go(func() {
				defer c.remove()
				t.outage, t.err = c.suffer(ctx, f, role == "leader")
			})
		}
	}
	running.Wait()
	for _, t := range trials {
		if t.err != nil {
			return fmt.Errorf("%s of %s: %w", t.role, t.server.name, t.err)
		}
		row := t.role + ", " + f.name
		b.record(t.server, row, fmt.Sprint("failed of ", sickRequests), float64(t.outage.failed))
		b.record(t.server, row, fmt.Sprint("of these, after ", sickLate), float64(t.outage.late))
		b.record(t.server, row, "longest time without a put s", t.outage.withoutPut.Seconds())
		b.record(t.server, row, "p90 ms", t.outage.waits.quantile(90))
	}
	return nil
}

// suffer applies a fault to one member of a new cluster, and measures the outage. It then kills all members.
func (c *cluster) suffer(ctx context.Context, f memberFault, toLeader bool) (outage, error) {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: c.endpoints, Logger: zap.NewNop(),
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 3 * time.Second, // to leave a frozen member
	})
	if err != nil {
		return outage{}, err
	}
	defer client.Close()
	setup, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := client.Get(setup, "k"); err != nil { // connects to the members
		return outage{}, err
	}
	routine.Sleep(setup, sickSettle)
	victim, err := c.leaderIndex(setup)
	if err != nil {
		return outage{}, err
	}
	if !toLeader {
		victim = (victim + 1) % len(c.processes)
	}
	end, err := f.apply(setup, c, victim)
	if err != nil {
		return outage{}, fmt.Errorf("could not apply the fault: %w", err)
	}
	o := measureOutage(ctx, func(ctx context.Context, op clientv3.Op) error {
		_, err := client.Do(ctx, op)
		return err
	})
	err = errors.Join(ctx.Err(), end())
	for _, p := range c.processes { // a clean stop would wait for the sick member
		err = errors.Join(err, p.Kill())
	}
	return o, err
}

// outage is the effect of a fault on a client.
type outage struct {
	failed, late int
	withoutPut   time.Duration // the longest time in which no put has succeeded
	waits        *latencies    // of all requests, including those that have failed
}

// measureOutage sends the requests of the row sick. Unlike openLoop, it leaves all retries to the client.
func measureOutage(ctx context.Context, send func(context.Context, clientv3.Op) error) outage {
	ops := []clientv3.Op{clientv3.OpPut("k", strings.Repeat("v", 4000)), clientv3.OpGet("k")}
	var requests sync.WaitGroup
	var mu sync.Mutex // guards o and lastPut
	var lastPut time.Duration
	o, start := outage{waits: newLatencies()}, time.Now()
	for n := range sickRequests {
		op, due := ops[n%len(ops)], time.Duration(n)*sickFor/sickRequests
		if routine.Sleep(ctx, due-time.Since(start)) != nil {
			break
		}
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, sickTimeout)
			defer cancel()
			err := send(ctx, op)
			mu.Lock()
			defer mu.Unlock()
			now := time.Since(start)
			o.waits.record(now-due, nil)
			switch {
			case err != nil:
				if o.failed++; due >= sickLate {
					o.late++
				}
			case op.IsPut():
				o.withoutPut, lastPut = max(o.withoutPut, now-lastPut), now
			}
		})
	}
	requests.Wait()
	o.withoutPut = max(o.withoutPut, sickFor-lastPut)
	return o
}
