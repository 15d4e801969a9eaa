package machines

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// callTimeout is the timeout for one call to the cluster. All calls are repeated until they succeed.
const callTimeout = 2 * time.Second

// client returns a client that connects to all machines by their names. The caller closes it.
func (n *network) client() *clientv3.Client {
	n.t.Helper()
	var endpoints []string
	for _, m := range n.machines {
		endpoints = append(endpoints, m.Name+":2379")
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(n.dial)},
	})
	must(n.t, err)
	return client
}

// call repeats a call to the cluster until it succeeds. Each attempt has a new client, because the machines may have got other addresses.
func (n *network) call(what string, do func(context.Context, *clientv3.Client) error) {
	n.t.Helper()
	n.eventually(what, func() bool {
		client := n.client()
		defer client.Close()
		ctx, cancel := context.WithTimeout(n.t.Context(), callTimeout)
		defer cancel()
		return do(ctx, client) == nil
	})
}

// writer writes one new key after the other until it is stopped.
type writer struct {
	network *network
	prefix  string // of its keys
	cancel  context.CancelFunc
	done    chan struct{}
	written atomic.Int64 // number of acknowledged writes
}

// write starts a writer, and waits for its first writes.
func (n *network) write() *writer {
	n.t.Helper()
	n.writers++
	ctx, cancel := context.WithCancel(n.t.Context())
	w := &writer{network: n, prefix: fmt.Sprintf("writer %d/", n.writers), cancel: cancel, done: make(chan struct{})}
	client := n.client()
	go func() {
		defer close(w.done)
		for ctx.Err() == nil {
			w.writeMany(ctx, client)
			client.Close()
			client = n.client()
		}
		client.Close()
	}()
	w.continues()
	return w
}

func (w *writer) key(i int64) string { return fmt.Sprintf("%s%06d", w.prefix, i) }

// writeMany writes until a write fails. The next call repeats this write.
func (w *writer) writeMany(ctx context.Context, client *clientv3.Client) {
	for {
		once, cancel := context.WithTimeout(ctx, callTimeout)
		_, err := client.Put(once, w.key(w.written.Load()), "")
		cancel()
		if err != nil {
			return
		}
		w.written.Add(1)
		time.Sleep(10 * time.Millisecond)
	}
}

// continues waits until a write that has begun after the call is acknowledged.
func (w *writer) continues() {
	w.network.t.Helper()
	before := w.written.Load()
	w.network.eventually("writes are acknowledged", func() bool { return w.written.Load() > before+1 })
}

// stop ends the writes, and checks that no acknowledged one is lost. It can be called again, to check this later.
func (w *writer) stop() {
	w.network.t.Helper()
	w.cancel()
	<-w.done
	found := map[string]bool{}
	w.network.call("the cluster answers a read", func(ctx context.Context, client *clientv3.Client) error {
		resp, err := client.Get(ctx, w.prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
		if err != nil {
			return err
		}
		for _, kv := range resp.Kvs {
			found[string(kv.Key)] = true
		}
		return nil
	})
	written := w.written.Load()
	for i := range written {
		if !found[w.key(i)] {
			w.network.t.Fatalf("the acknowledged write %d of %d is lost", i+1, written)
		}
	}
	w.network.t.Logf("all %d acknowledged writes are there", written)
}
