package writes

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

const (
	// putTimeout is the time after which a writer gives up on a put, and continues with the next number.
	putTimeout = 5 * time.Second
	// patience is how long the cluster may need until it answers again.
	patience = 2 * time.Minute
)

// Counters runs several writers, in real or in virtual time. Each of them puts increasing numbers into a key of its own.
type Counters struct {
	t       testing.TB
	cancel  context.CancelFunc
	running sync.WaitGroup
	writers []counter
}

// counter contains the last acknowledged number of a writer, and how many of its puts were acknowledged.
type counter struct{ last, puts atomic.Int64 }

// Key returns the key of a writer.
func Key(writer int) string { return fmt.Sprint("counter/", writer) }

// StartCounters starts n writers, which take the clients in turn and pause after each put. They run until Stop is called or the test ends.
func StartCounters(t testing.TB, n int, pause time.Duration, clients ...*clientv3.Client) *Counters {
	ctx, cancel := context.WithCancel(t.Context())
	c := &Counters{t: t, cancel: cancel, writers: make([]counter, n)}
	for writer := range n {
		c.running.Go(func() {
			for number := int64(1); ctx.Err() == nil; number++ {
				once, done := context.WithTimeout(ctx, putTimeout)
				_, err := clients[writer%len(clients)].Put(once, Key(writer), strconv.FormatInt(number, 10))
				done()
				if err == nil {
					c.writers[writer].last.Store(number)
					c.writers[writer].puts.Add(1)
				}
				time.Sleep(pause)
			}
		})
	}
	t.Cleanup(c.Stop)
	return c
}

// Stop ends the writers and waits for them.
func (c *Counters) Stop() {
	c.cancel()
	c.running.Wait()
}

// Count returns the number of acknowledged writes.
func (c *Counters) Count() (n int64) {
	for i := range c.writers {
		n += c.writers[i].puts.Load()
	}
	return n
}

// Last returns the last acknowledged number of a writer.
func (c *Counters) Last(writer int) int64 { return c.writers[writer].last.Load() }

// Check checks that the member of a client has all numbers that were acknowledged so far. The writers may still run.
func (c *Counters) Check(member string, client *clientv3.Client) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for writer := range c.writers {
		want, puts := c.Last(writer), c.writers[writer].puts.Load()
		resp, err := client.Get(ctx, Key(writer))
		if err != nil {
			c.t.Fatalf("%s: reading %s: %v", member, Key(writer), err)
		}
		var got, version int64
		if len(resp.Kvs) > 0 {
			got, _ = strconv.ParseInt(string(resp.Kvs[0].Value), 10, 64) // anything but a number counts as 0
			version = resp.Kvs[0].Version
		}
		if got < want || version < puts { // the version also reveals a lost put whose number has been overwritten
			c.t.Errorf("%s: %s is %d after %d puts, but %d puts up to the value %d were acknowledged", member, Key(writer), got, version, puts, want)
		}
	}
}

// CheckAll calls Check for every member of a cluster of processes.
func (c *Counters) CheckAll(cluster *proc.Cluster) {
	c.t.Helper()
	for _, m := range cluster.Members {
		client := m.Client()
		c.Check(m.Name, client)
		client.Close()
	}
}
