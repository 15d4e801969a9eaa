package overload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// Size is the size of a scenario.
type Size struct {
	Keys        int
	MemoryBytes int64 // of each member
	Duration    time.Duration
}

// Sizes for short and long tests. With less memory, fewer keys are enough to show the same faults.
var (
	Full  = Size{Keys: 300_000, MemoryBytes: 1 << 30, Duration: 30 * time.Second}
	Small = Size{Keys: 60_000, MemoryBytes: 256 << 20, Duration: 3 * time.Second}
)

const (
	valueBytes = 1000 // a pair has about 1 KB, including its key and revisions
	keysPerTxn = 100  // keys that one transaction writes, all with the same revision
	keyPrefix  = "key/"
	// patience is the timeout of each wait for a cluster.
	patience = time.Minute
)

func keyName(i int) string { return fmt.Sprintf("%s%08d", keyPrefix, i) }

// descriptors is the limit of each member's file descriptors.
const descriptors = 1024

// Cluster is a set of members that have limited memory, few file descriptors, and many keys.
type Cluster struct {
	*proc.Cluster
	size     Size
	enforced bool // the kernel enforces the memory limit
	leader   int
	term     uint64
	client   *clientv3.Client // connected to all members
	slowDisk *proc.SyncGate   // of the leader; only in the scenario with a slow disk
}

// Start runs three members with the given command line until t ends, and writes the keys.
func Start(t testing.TB, command []string, size Size, flags ...string) *Cluster {
	t.Helper()
	began := time.Now()
	c := &Cluster{size: size}
	var commands []proc.Command
	for i := range 3 {
		var script string
		script, c.enforced = limitedProgram(t, command, fmt.Sprintf("m%d", i), size.MemoryBytes)
		commands = append(commands, proc.Command{Program: script})
	}
	c.Cluster = proc.StartEach(t, commands, append(flags, "--quota-backend-bytes=8589934592", "--log-level=error")...)
	ready := time.Since(began)
	c.client = c.Client()
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	if err := c.put(ctx, size.Keys); err != nil {
		t.Fatalf("writing the keys: %v", err)
	}
	if err := c.findLeader(ctx); err != nil {
		t.Fatal(err)
	}
	t.Logf("the members were ready after %v, and had %d keys after %v",
		ready.Round(time.Millisecond), size.Keys, time.Since(began).Round(time.Millisecond))
	return c
}

// put writes the first n keys.
func (c *Cluster) put(ctx context.Context, n int) error {
	const writers = 8
	value := strings.Repeat("v", valueBytes)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	together(writers, func(int) {
		for ctx.Err() == nil {
			first := int(next.Add(keysPerTxn)) - keysPerTxn
			if first >= n {
				return
			}
			var puts []clientv3.Op
			for i := first; i < min(first+keysPerTxn, n); i++ {
				puts = append(puts, clientv3.OpPut(keyName(i), value))
			}
			_, err := c.client.Txn(ctx).Then(puts...).Commit()
			for try := 1; err != nil && try < 10 && ctx.Err() == nil; try++ { // on a busy machine, some requests time out
				time.Sleep(time.Second)
				_, err = c.client.Txn(ctx).Then(puts...).Commit()
			}
			if err != nil {
				cancel(err)
			}
		}
	})
	return context.Cause(ctx)
}

// together runs fn for n callers at once and returns when all have returned.
func together(n int, fn func(i int)) {
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() { fn(i) })
	}
	callers.Wait()
}

var errAllDead = errors.New("no member is running")

// findLeader polls until a running member knows the leader.
func (c *Cluster) findLeader(ctx context.Context) error {
	var err error
	for ctx.Err() == nil && slices.ContainsFunc(c.Members, isRunning) {
		for _, m := range c.Members {
			if hasExited(m) {
				continue
			}
			var state *clientv3.StatusResponse
			if state, err = statusOfMember(ctx, m); err != nil || state.Leader == 0 {
				continue
			}
			for i, other := range c.Members {
				if hasExited(other) {
					continue
				}
				if its, err := statusOfMember(ctx, other); err == nil && its.Header.MemberId == state.Leader {
					c.leader, c.term = i, state.RaftTerm
					return nil
				}
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	return fmt.Errorf("the cluster has no leader: %w", cmp.Or(err, ctx.Err(), errAllDead))
}

// connect returns a client that logs nothing, because some scenarios make members unresponsive on purpose.
func connect(urls ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: urls, Logger: zap.NewNop()})
}

func statusOfMember(ctx context.Context, m *proc.Member) (*clientv3.StatusResponse, error) {
	client, err := connect(m.ClientURL)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return client.Status(ctx, m.ClientURL)
}

func isRunning(m *proc.Member) bool { return !hasExited(m) }

func hasExited(m *proc.Member) bool {
	select {
	case <-m.Exited():
		return true
	default:
		return false
	}
}

// watchMemory samples the memory of the members, without page cache. The returned function ends this and returns the
// largest sample of any member.
func (c *Cluster) watchMemory() (peak func() int64) {
	var files []string
	for _, m := range c.Members {
		files = append(files, fmt.Sprintf("/proc/%d/status", m.Pid()))
	}
	var most atomic.Int64
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for {
			for _, file := range files {
				most.Store(max(most.Load(), anonymousBytes(file)))
			}
			select {
			case <-ticker.C:
			case <-stop:
				return
			}
		}
	}()
	return func() int64 { close(stop); <-stopped; return most.Load() }
}

// awaitSteadyMemory blocks until the memory of a member has not reached a new maximum for Size.Duration. It returns false if the
// member or ctx ended before.
func (c *Cluster) awaitSteadyMemory(ctx context.Context, m *proc.Member) bool {
	const growth = 1 << 20 // less does not count as a new maximum
	file := fmt.Sprintf("/proc/%d/status", m.Pid())
	most, since := int64(0), time.Now()
	for time.Since(since) < c.size.Duration {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-m.Exited():
			return false
		case <-ctx.Done():
			return false
		}
		if now := anonymousBytes(file); now > most+growth {
			most, since = now, time.Now()
		}
	}
	return true
}

// anonymousBytes returns the memory of a process without page cache. It returns 0 if the process has ended, and on
// systems without /proc.
func anonymousBytes(statusFile string) int64 {
	text, _ := os.ReadFile(statusFile)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, "RssAnon:"); ok {
			kilobytes, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			return kilobytes << 10
		}
	}
	return 0
}
