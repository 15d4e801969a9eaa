package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// tirelessWriters is the number of callers that write without a pause in the row sustained.
const tirelessWriters = 200

// sustainedLoad overwrites a fixed set of keys as fast as possible, while the history is kept for a window of time.
type sustainedLoad struct {
	members, keys, valueBytes, busyLoops int
	window                               time.Duration
}

func parseLoads(list string) (loads []sustainedLoad, err error) {
	for text := range strings.SplitSeq(list, ",") {
		var l sustainedLoad
		var window string
		_, err := fmt.Sscanf(text, "%d:%d:%d:%d:%s", &l.members, &l.keys, &l.valueBytes, &l.busyLoops, &window)
		if err == nil {
			l.window, err = time.ParseDuration(window)
		}
		if err != nil || min(l.members, l.keys, l.valueBytes) < 1 || l.busyLoops < 0 || l.window < time.Second {
			return nil, fmt.Errorf("%q is not MEMBERS:KEYS:BYTES:LOOPS:WINDOW with a window of at least 1s", text)
		}
		loads = append(loads, l)
	}
	return loads, nil
}

func (l sustainedLoad) String() string {
	name := fmt.Sprintf("%s, %d keys of %d B, window %v", plural(l.members, "member"), l.keys, l.valueBytes, l.window)
	if l.busyLoops > 0 {
		name += ", " + plural(l.busyLoops, "busy loop")
	}
	return name
}

// overwrite returns a request that writes the keys of startFilled again, one after the other.
func overwrite(keys, valueBytes int) request {
	value := randomValue(rand.New(rand.NewPCG(1, 4)), valueBytes)
	var next atomic.Int64
	return func(ctx context.Context, client *clientv3.Client, _ *rand.Rand) error {
		_, err := client.Put(ctx, keyName("many", int(next.Add(1))%keys), value)
		return err
	}
}

// startFilled starts a cluster for a load, and writes each key once.
func (b *bench) startFilled(ctx context.Context, server contender, l sustainedLoad) (*cluster, error) {
	if server.ours {
		server.command = slices.Concat(server.command, ourFlags)
	}
	if l.window > 0 {
		server.command = slices.Concat(server.command, []string{"--auto-compaction-retention", l.window.String()})
	}
	c, err := startFresh(ctx, server, b.dir, l.members)
	if err != nil {
		return nil, err
	}
	if err := fill(ctx, c, "many", l.keys, l.valueBytes); err != nil {
		c.remove()
		return nil, err
	}
	writeAll()
	routine.Sleep(ctx, time.Second) // until the keys are in the file
	return c, nil
}

// sustained measures whether the file, the memory and the log level off under writes that never rest.
func (b *bench) sustained(ctx context.Context) error {
	for _, l := range b.loads {
		if err := b.turns(func(_ int, server contender) error { return b.sustain(ctx, server, l) }); err != nil {
			return fmt.Errorf("%v: %w", l, err)
		}
	}
	return nil
}

func (b *bench) sustain(ctx context.Context, server contender, l sustainedLoad) error {
	c, err := b.startFilled(ctx, server, l)
	if err != nil {
		return err
	}
	defer c.remove()
	stop, err := startBusyLoops(ctx, l.busyLoops)
	if err != nil {
		return err
	}
	defer stop()
	clients, closeClients, err := dialMany(c.endpoints, l.members)
	if err != nil {
		return err
	}
	defer closeClients()
	first, err := c.level(ctx, clients)
	if err != nil {
		return err
	}
	seen := levels{first}
	var watcher routine.Loop
	var watchErr error
	watcher.Start(func(watching context.Context) {
		for watchErr == nil && routine.Sleep(watching, 250*time.Millisecond) == nil {
			var next level
			next, watchErr = c.level(ctx, clients)
			seen = append(seen, next)
		}
	})
	loop := closedLoop{callers: tirelessWriters, duration: b.sustainFor, request: overwrite(l.keys, l.valueBytes)}
	result, err := loop.run(ctx, c)
	watcher.Stop()
	if err := errors.Join(err, watchErr); err != nil {
		return err
	}
	// One version of each key shows how much of the file a revision takes.
	needed := float64(first.inUse) * (1 + seen.mostRevisions(l.window)/float64(l.keys))
	row, early, all := l.String(), seen[:len(seen)*2/3].peak(), seen.peak()
	b.record(server, row, metricRate, result.perSecond)
	b.record(server, row, "file, times the need", float64(all.file)/needed)
	b.record(server, row, "memory MiB", float64(all.memory)/(1<<20))
	b.record(server, row, "log MiB", float64(all.log)/(1<<20))
	growth := float64(all.memory+all.log) / float64(early.memory+early.log)
	b.record(server, row, "growth of both in the last third", growth)
	return nil
}

// startBusyLoops starts n processes that use all the processor time that they get.
func startBusyLoops(ctx context.Context, n int) (stop func(), err error) {
	var loops []*exec.Cmd
	stop = func() {
		for _, loop := range loops {
			_, _ = loop.Process.Kill(), loop.Wait()
		}
	}
	for range n {
		loop := normalPriority(ctx, "sh", "-c", "while :; do :; done")
		loop.SysProcAttr = child.Attributes(false)
		if err := loop.Start(); err != nil {
			stop()
			return nil, err
		}
		loops = append(loops, loop)
	}
	return stop, nil
}

// level describes a cluster at one moment. Memory is the average of the members, without the page cache. The other
// figures are those of the member on which they are highest.
type level struct {
	at                                 time.Time
	revision, file, inUse, memory, log int64
}

// level needs a client for each member.
func (c *cluster) level(ctx context.Context, clients []*clientv3.Client) (l level, err error) {
	for i, client := range clients {
		status, err := client.Status(ctx, c.endpoints[i])
		if err != nil {
			return l, err
		}
		segments, err := os.ReadDir(filepath.Join(c.dir, memberName(i), "member", "wal"))
		if err != nil {
			return l, err
		}
		log := int64(0)
		for _, segment := range segments {
			if info, err := segment.Info(); err == nil { // it may just have been removed
				log += info.Size()
			}
		}
		l.revision, l.log = max(l.revision, status.Header.Revision), max(l.log, log)
		l.file, l.inUse = max(l.file, status.DbSize), max(l.inUse, status.DbSizeInUse)
	}
	_, memory, err := c.memory()
	l.at, l.memory = time.Now(), memory/int64(len(clients))
	return l, err
}

// levels is in the order of time.
type levels []level

func (s levels) peak() (peak level) {
	for _, l := range s {
		peak.file, peak.memory, peak.log = max(peak.file, l.file), max(peak.memory, l.memory), max(peak.log, l.log)
	}
	return peak
}

// mostRevisions returns the number of revisions in the busiest window. The file never shrinks, so this window decides
// how large it has to be.
func (s levels) mostRevisions(window time.Duration) (most float64) {
	from := 0
	for _, l := range s {
		for from+1 < len(s) && l.at.Sub(s[from+1].at) >= window {
			from++
		}
		length := max(l.at.Sub(s[from].at), window)
		most = max(most, float64(l.revision-s[from].revision)*float64(window)/float64(length))
	}
	return most
}
