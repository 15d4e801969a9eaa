package main

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/links"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The returning member is connected over a link of linkBytesPerSecond. While it catches up, the cluster receives
// writeBytesPerSecond of further writes.
const (
	linkBytesPerSecond  = 25 << 20
	writeBytesPerSecond = 5 << 20
	writeValueBytes     = 100 << 10
)

const (
	metricSent      = "crossed the link, per byte lacked"
	metricLink      = "took, per second the link needs"
	metricTransfers = "whole states sent"
)

// comeBack measures how a member catches up over a slow link after it has missed many writes, and how this affects
// requests to the other members.
func (b *bench) comeBack(ctx context.Context) error {
	return b.turns(func(_ int, server contender) error {
		network := links.New()
		defer network.Close()
		c, err := newCluster(server, b.dir, 3)
		if err != nil {
			return err
		}
		if c.dir, err = os.MkdirTemp(b.dir, server.name); err != nil {
			return err
		}
		defer c.remove()
		pids := make([]atomic.Int64, len(c.peers))
		for i, peer := range c.peers {
			address, err := network.Join(memberName(i), strings.TrimPrefix(peer, "http://"), func() int { return int(pids[i].Load()) })
			if err != nil {
				return err
			}
			c.advertised[i] = "http://" + address
		}
		if err := c.start(); err != nil {
			return err
		}
		for i, p := range c.processes {
			pids[i].Store(int64(p.Process.Pid))
		}
		if _, err := c.firstRead(ctx); err != nil {
			return err
		}
		return b.comeBackTo(ctx, c, network, &pids[len(pids)-1])
	})
}

func memberName(i int) string { return fmt.Sprintf("m%d", i) }

func (b *bench) comeBackTo(ctx context.Context, c *cluster, network *links.Network, pid *atomic.Int64) error {
	last := len(c.processes) - 1
	others := *c
	others.endpoints = c.endpoints[:last]

	away := c.processes[last]
	_ = away.Process.Signal(syscall.SIGTERM)
	endProcess(away)
	pid.Store(0)
	keys := int(b.missedBytes / bigValueBytes)
	if err := fill(ctx, &others, "big", keys, bigValueBytes); err != nil {
		return err
	}
	network.Limit(memberName(last), linkBytesPerSecond)

	writers, closeWriters, err := dialMany(others.endpoints, 4)
	if err != nil {
		return err
	}
	defer closeWriters()
	writing, stopWriting := context.WithCancel(ctx)
	writes := &openLoop{rate: writeBytesPerSecond / writeValueBytes, clients: writers, request: putBulk}
	ended := make(chan struct{})
	go func() { defer close(ended); writes.run(writing) }()
	defer func() { stopWriting(); <-ended }()

	row := fmt.Sprintf("return of a member that missed %s, 3 members", humanize.IBytes(uint64(b.missedBytes)))
	return b.under(ctx, &others, keys, row, func(ctx context.Context, _ *cluster, _ *clientv3.Client) error {
		transfersBefore, err := stateTransfers(ctx, others.endpoints)
		if err != nil {
			return err
		}
		before, start := network.Received(memberName(last)), time.Now()
		var cmd *exec.Cmd
		if cmd, err = c.startMember(last, lowPriority); err != nil {
			return err
		}
		c.processes[last] = cmd
		pid.Store(int64(cmd.Process.Pid))
		if err := waitReadable(ctx, c.endpoints[last]); err != nil {
			return fmt.Errorf("%w\n%s", err, c.logTail())
		}
		took := time.Since(start)
		lacked := float64(b.missedBytes) + writeBytesPerSecond*took.Seconds()
		b.record(c.server, row, metricSent, float64(network.Received(memberName(last))-before)/lacked)
		b.record(c.server, row, metricLink, took.Seconds()/(lacked/linkBytesPerSecond))
		after, err := stateTransfers(ctx, others.endpoints)
		b.record(c.server, row, metricTransfers, after-transfersBefore)
		return err
	})
}

// putBulk writes a large value to one of a few keys.
func putBulk(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
	_, err := client.Put(ctx, keyName("bulk", random.IntN(1000)), randomValue(random, writeValueBytes))
	return err
}

// waitReadable waits until a member answers linearizable reads.
func waitReadable(ctx context.Context, endpoint string) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := readOnce(attempt, endpoint)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		routine.Sleep(ctx, 50*time.Millisecond)
	}
}

// stateTransfers returns the number of state transfers that the members have started.
func stateTransfers(ctx context.Context, endpoints []string) (n float64, err error) {
	for _, endpoint := range endpoints {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint+"/metrics", nil)
		if err != nil {
			return 0, err
		}
		resp, err := http.DefaultClient.Do(request)
		if err != nil {
			return 0, err
		}
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			name, value, _ := strings.Cut(lines.Text(), " ")
			if strings.HasPrefix(name, "etcd_network_snapshot_send_success") || strings.HasPrefix(name, "etcd_network_snapshot_send_failures") {
				sent, _ := strconv.ParseFloat(value, 64)
				n += sent
			}
		}
		resp.Body.Close()
	}
	return n, nil
}
