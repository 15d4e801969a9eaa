package labrun

import (
	"context"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// services are clients that run in the background, as the applications of a cluster do.
type services struct {
	mu      sync.Mutex // guards cancel
	cancel  []context.CancelFunc
	running sync.WaitGroup
	// processed is the set of the keys that workers have put below NAME/done/. Other clients can put such keys, too.
	processed sync.Map
}

// doneKey returns the key that a worker puts when it has processed a key.
func doneKey(name, key string) string { return name + "/done/" + key }

func (s *services) stop() {
	s.mu.Lock()
	for _, cancel := range s.cancel {
		cancel()
	}
	s.mu.Unlock()
	s.running.Wait()
}

// every calls f repeatedly, with pauses in between, until the cluster is closed.
func (s *services) every(pause time.Duration, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel = append(s.cancel, cancel)
	s.running.Go(func() {
		for ctx.Err() == nil {
			f(ctx)
			_ = routine.Sleep(ctx, pause) // the loop checks ctx
		}
	})
}

// serve starts a worker in the background. The worker is a client of the member at url.
func (s *services) serve(url, name, prefix string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	w := worker{client, name, prefix, &s.processed}
	s.every(workerPause, func(ctx context.Context) {
		if err := w.work(ctx); err != nil {
			_, _ = client.Put(ctx, name+"/error", err.Error()) // if this fails too, the worker still tries again after the pause
		}
		if ctx.Err() != nil {
			client.Close()
		}
	})
	return nil
}

// workerPause is the pause before a worker retries after an error. It is also the interval at which a worker checks
// whether another client has changed the revision from which it must watch.
const workerPause = 500 * time.Millisecond

// worker is a client that processes each key below a prefix, and then puts NAME/done/KEY. The key NAME/next contains
// the revision from which the worker continues. If NAME/next does not exist, the worker first processes all existing
// keys.
type worker struct {
	client       *clientv3.Client
	name, prefix string
	processed    *sync.Map // see services
}

// work watches from the revision in NAME/next until the watch fails, or until another client changes NAME/next.
func (w worker) work(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next, err := w.position(ctx)
	if err != nil {
		return err
	}
	if next == 0 {
		all, err := w.client.Get(ctx, w.prefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		for _, kv := range all.Kvs {
			if err := w.process(ctx, string(kv.Key)); err != nil {
				return err
			}
		}
		next = all.Header.Revision + 1
		if err := w.move(ctx, next); err != nil {
			return err
		}
	}
	changes := w.client.Watch(ctx, w.prefix, clientv3.WithPrefix(), clientv3.WithRev(next))
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case response, open := <-changes:
			if !open { // the end of ctx also closes the channel
				return ctx.Err()
			}
			if err := response.Err(); err != nil {
				return err
			}
			for _, event := range response.Events {
				if err := w.process(ctx, string(event.Kv.Key)); err != nil {
					return err
				}
			}
			next = response.Header.Revision + 1
			if err := w.move(ctx, next); err != nil {
				return err
			}
		case <-time.After(workerPause):
			if now, err := w.position(ctx); err != nil || now != next {
				return err
			}
		}
	}
}

// position returns the revision in NAME/next, or 0 if that key does not exist.
func (w worker) position(ctx context.Context) (int64, error) {
	response, err := w.client.Get(ctx, w.name+"/next")
	if err != nil || len(response.Kvs) == 0 {
		return 0, err
	}
	return strconv.ParseInt(string(response.Kvs[0].Value), 10, 64)
}

// move stores the revision from which the worker continues. It also deletes the last error, because the worker has
// succeeded since then.
func (w worker) move(ctx context.Context, next int64) error {
	_, err := w.client.Txn(ctx).Then(
		clientv3.OpPut(w.name+"/next", strconv.FormatInt(next, 10)), clientv3.OpDelete(w.name+"/error")).Commit()
	return err
}

func (w worker) process(ctx context.Context, key string) error {
	_, err := w.client.Put(ctx, doneKey(w.name, key), "yes")
	if err == nil {
		w.processed.Store(doneKey(w.name, key), nil)
	}
	return err
}
