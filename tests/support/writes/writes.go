// Package writes keeps writing to a cluster while a test breaks it, and checks that no acknowledged write is lost.
package writes

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

const interval = 100 * time.Millisecond

// Writer writes one new key after the other until it is stopped. It repeats a failed write with a new client, because the members may have got
// other addresses.
type Writer struct {
	t       testing.TB
	prefix  string // of its keys
	timeout time.Duration
	connect func() *clientv3.Client
	cancel  context.CancelFunc
	running sync.WaitGroup

	written, failed atomic.Int64
}

// Start starts a writer, and waits for its first writes. timeout applies to each call, and the function connect returns a new client.
func Start(t testing.TB, prefix string, timeout time.Duration, connect func() *clientv3.Client) *Writer {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := &Writer{t: t, prefix: prefix, timeout: timeout, connect: connect, cancel: cancel}
	t.Cleanup(w.running.Wait)
	w.running.Go(func() {
		for routine.Sleep(ctx, interval) == nil {
			w.writeMany(ctx)
		}
	})
	w.Continues()
	return w
}

func (w *Writer) key(i int64) string { return fmt.Sprintf("%s%06d", w.prefix, i) }

// writeMany writes until a write fails.
func (w *Writer) writeMany(ctx context.Context) {
	client := w.connect()
	defer client.Close()
	for routine.Sleep(ctx, interval) == nil {
		once, cancel := context.WithTimeout(ctx, w.timeout)
		_, err := client.Put(once, w.key(w.written.Load()), "")
		cancel()
		if err != nil {
			if ctx.Err() == nil && w.failed.Add(1) <= 10 {
				w.t.Logf("%s: a write has failed: %v", time.Now().Format("15:04:05.000"), err)
			}
			return
		}
		w.written.Add(1)
	}
}

// Failed returns the number of writes that have failed.
func (w *Writer) Failed() int64 { return w.failed.Load() }

// Continues waits until a write that has begun after the call is acknowledged.
func (w *Writer) Continues() {
	w.t.Helper()
	before := w.written.Load()
	wait.Until(w.t, "a further write is acknowledged", func() bool { return w.written.Load() > before+1 })
}

// Stop ends the writes, and checks that no acknowledged one is lost. It can be called again, to check this later.
func (w *Writer) Stop() {
	w.t.Helper()
	w.cancel()
	w.running.Wait()
	written := w.written.Load()
	var found int64
	wait.ForSuccess(w.t, "the writes can be read", func() (err error) {
		found, err = w.count(written)
		return err
	})
	if found != written {
		w.t.Fatalf("%d of %d acknowledged writes are there", found, written)
	}
	w.t.Logf("all %d acknowledged writes are there; %d have failed", written, w.Failed())
}

// count returns how many of the first n keys exist.
func (w *Writer) count(n int64) (int64, error) {
	client := w.connect()
	defer client.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), w.timeout)
	defer cancel()
	resp, err := client.Get(ctx, w.key(0), clientv3.WithRange(w.key(n)), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return resp.Count, nil
}
