package year

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

const (
	writeInterval = 5 * time.Second
	writeTimeout  = 2 * time.Second
	// longestElection is the longest time for which writes may stop while a majority runs. An election takes 10 to 20 heartbeats, and is
	// repeated if the votes are split.
	longestElection = 100 * heartbeat
)

// writer writes one new key after the other. If a write fails, it repeats it on the next machine.
type writer struct {
	c      *cluster.Cluster
	cancel context.CancelFunc
	ended  sync.WaitGroup

	mu struct {
		sync.Mutex
		hosts   []string
		written int
		excused bool      // whether a majority may be down
		since   time.Time // the start of the current write; zero if there is none, or if it may take any time
		longest time.Duration
	}
}

func (w *writer) start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.ended.Go(func() {
		for turn := 0; routine.Sleep(ctx, heartbeat/10) == nil; turn++ {
			w.mu.Lock()
			host := w.mu.hosts[turn%len(w.mu.hosts)]
			w.mu.Unlock()
			w.writeTo(ctx, host)
		}
	})
}

func (w *writer) stop() { w.cancel(); w.ended.Wait() }

func keyOf(i int) string { return fmt.Sprintf("%08d", i) }

// writeTo writes until a write fails.
func (w *writer) writeTo(ctx context.Context, host string) {
	conn, err := grpc.NewClient("passthrough:///"+host+":2379", grpc.WithContextDialer(w.c.Network().Host(cluster.ClientHost).Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err) // the options are valid
	}
	defer conn.Close()
	for {
		once, cancel := context.WithTimeout(ctx, writeTimeout)
		_, err := pb.NewKVClient(conn).Put(once, &pb.PutRequest{Key: []byte(keyOf(w.begin()))})
		cancel()
		if err != nil {
			return
		}
		w.succeed()
		_ = routine.Sleep(ctx, writeInterval) // if ctx has ended, the next write fails
	}
}

// begin returns the number of the next write.
func (w *writer) begin() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.since.IsZero() && !w.mu.excused {
		w.mu.since = time.Now()
	}
	return w.mu.written
}

func (w *writer) succeed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endPauseLocked()
	w.mu.written++
}

func (w *writer) endPauseLocked() {
	if !w.mu.since.IsZero() {
		w.mu.longest, w.mu.since = max(w.mu.longest, time.Since(w.mu.since)), time.Time{}
	}
}

func (w *writer) use(hosts []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.hosts = hosts
}

func (w *writer) excuse(excused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endPauseLocked()
	w.mu.excused = excused
}

func (w *writer) acknowledged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.written
}

// longestPause returns the longest time that a write has taken while a majority was running.
func (w *writer) longestPause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.longest
}

// checkKept checks that every machine has all acknowledged writes, beginning with the given one.
func (w *writer) checkKept(t *testing.T, machines []*cluster.Member, from int) {
	t.Helper()
	end := w.acknowledged()
	for _, m := range machines {
		w.c.Wait(fmt.Sprintf("the acknowledged writes %d to %d on %s", from, end-1, m.Name), func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), writeTimeout)
			defer cancel()
			resp, err := m.Client().Get(ctx, keyOf(from), clientv3.WithRange(keyOf(end)), clientv3.WithCountOnly(), clientv3.WithSerializable())
			return err == nil && resp.Count == int64(end-from)
		})
	}
}
