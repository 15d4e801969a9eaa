package overload

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// slowDiskRate is the rate of the slow disk in bytes per second.
const slowDiskRate = 2 << 20

// gateLeader prepares one member so that the test can delay its syncs, and makes this member the leader.
func gateLeader(ctx context.Context, t testing.TB, c *Cluster) error {
	if err := c.findLeader(ctx); err != nil {
		return err
	}
	next := c.Members[(c.leader+1)%len(c.Members)]
	next.Stop()
	c.slowDisk = next.GateSyncs()
	next.Restart()
	if err := c.slowDisk.Err(); err != nil {
		t.Skipf("the disk cannot be slowed down: %v", err)
	}
	client := c.Client()
	defer client.Close()
	c.MoveLeader(client, next)
	return nil
}

// writeToSlowDisk writes through the followers, faster than the leader's disk can write.
func writeToSlowDisk(ctx context.Context, c *Cluster, r *record) {
	const writers, valueBytes, keys = 64, 10_000, 100
	var followers []string
	for i, m := range c.Members {
		if i != c.leader {
			followers = append(followers, m.ClientURL)
		}
	}
	client, err := connect(followers...)
	if err != nil {
		r.fault("%v", err)
		return
	}
	defer client.Close()

	stop := slowDown(c.Members[c.leader], c.slowDisk)
	defer stop()
	value := strings.Repeat("v", valueBytes)
	var next atomic.Int64
	together(writers, func(int) {
		for ctx.Err() == nil {
			if _, err := client.Put(ctx, fmt.Sprint("slow/", next.Add(1)%keys), value); err != nil {
				r.refused(ctx, err)
				time.Sleep(retryPause)
			} else {
				r.answered(0)
			}
		}
	})
}

// slowDown limits the disk of a member to slowDiskRate until the returned function is called. Each sync waits until a
// disk with that rate would have written all data of the process. A control group with an I/O limit is no alternative:
// it would also delay the journal of the file system, and with it all other processes.
func slowDown(m *proc.Member, gate *proc.SyncGate) (stop func()) {
	file := fmt.Sprintf("/proc/%d/io", m.Pid())
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		defer gate.SetDelay(0)
		ticker := time.NewTicker(2 * time.Millisecond)
		defer ticker.Stop()
		last := writtenBytes(file)
		free := time.Now() // time at which the simulated disk has written everything
		for {
			select {
			case <-ticker.C:
			case <-end:
				return
			}
			now, written := time.Now(), writtenBytes(file)
			if free.Before(now) {
				free = now
			}
			free = free.Add(time.Duration(written-last) * time.Second / slowDiskRate)
			last = written
			gate.SetDelay(free.Sub(now))
		}
	}()
	return func() { close(end); <-ended }
}

// writtenBytes returns the number of bytes that a process has written to files.
func writtenBytes(ioFile string) int64 {
	text, _ := os.ReadFile(ioFile)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, "write_bytes: "); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			return n
		}
	}
	return 0
}
