package shop

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	packingKey = "config/packing"

	shiftLength = 3 * time.Hour
	leaseTTL    = 40 * time.Minute
	shiftBreak  = time.Hour
	retryPause  = 10 * time.Minute
)

// work runs the shifts of a worker. The first ones differ in length, so that the workers come and go in turn.
func work(ctx context.Context, connect func(member int) *clientv3.Client, number int) {
	length := shiftLength * time.Duration(number) / 2
	packingTime := time.Duration(24+4*number) * time.Minute
	for pause := time.Duration(number) * time.Second; routine.Sleep(ctx, pause) == nil; length = shiftLength {
		w := worker{Client: connect(number), name: fmt.Sprint("packer-", number)}
		if pause = shiftBreak; w.shift(ctx, length, packingTime) != nil {
			pause = retryPause
		}
	}
}

// worker is a worker during one shift.
type worker struct {
	*clientv3.Client
	name  string
	lease clientv3.LeaseID
	rests bool
}

// shift takes an order after each packingTime. The worker then just leaves, and its keys expire with its lease.
func (w *worker) shift(ctx context.Context, length, packingTime time.Duration) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	revision, err := w.signIn(ctx)
	if err != nil {
		return err
	}
	settings := make(chan string)
	watching.Go(func() { w.watch(ctx, revision+1, settings) })
	for end := time.After(length); err == nil; {
		select {
		case <-end:
			return nil
		case <-time.After(packingTime):
		case setting, open := <-settings:
			if !open {
				return errors.New("the watch has ended")
			}
			w.rests = setting == "off"
		}
		err = w.turn(ctx)
	}
	return err
}

// watch sends the new values of packingKey, and closes the channel after an error. It cannot use the client's Watch,
// which waits on a global channel, and would thereby stop virtual time.
func (w *worker) watch(ctx context.Context, from int64, values chan<- string) {
	defer close(values)
	stream, err := pb.NewWatchClient(w.ActiveConnection()).Watch(ctx)
	if err != nil {
		return
	}
	create := &pb.WatchCreateRequest{Key: []byte(packingKey), StartRevision: from}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	for response := new(pb.WatchResponse); err == nil && !response.Canceled; response, err = stream.Recv() {
		for _, event := range response.Events {
			select {
			case values <- string(event.Kv.Value):
			case <-ctx.Done():
			}
		}
	}
}

// signIn gets a lease, enters the election, and takes the first turn. It returns the revision of the settings.
func (w *worker) signIn(ctx context.Context) (revision int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	lease, err := w.Grant(ctx, int64(leaseTTL.Seconds()))
	if err != nil {
		return 0, err
	}
	w.lease = lease.ID
	signed, err := w.Txn(ctx).Then(clientv3.OpGet(packingKey), w.putOwn("election/", "candidate")).Commit()
	if err != nil {
		return 0, err
	}
	setting := signed.Responses[0].GetResponseRange().Kvs
	w.rests = len(setting) > 0 && string(setting[0].Value) == "off"
	return signed.Header.Revision, w.turn(ctx)
}

func (w *worker) putOwn(prefix, value string) clientv3.Op {
	return clientv3.OpPut(prefix+w.name, value, clientv3.WithLease(w.lease))
}

func (w *worker) turn(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := w.KeepAliveOnce(ctx, w.lease); err != nil {
		return err
	}
	waiting, err := w.takeOrder(ctx)
	if err != nil {
		return err
	}
	return w.lead(ctx, waiting)
}

// takeOrder takes the oldest order, in a transaction so that no other worker gets it. It returns how many remain.
func (w *worker) takeOrder(ctx context.Context) (waiting int64, err error) {
	for {
		queue, err := w.Get(ctx, "queue/", clientv3.WithFirstCreate()...)
		if err != nil {
			return 0, err
		}
		if w.rests || queue.Count == 0 {
			_, err := w.Do(ctx, w.putOwn("workers/", "rests"))
			return queue.Count, err
		}
		order, key := queue.Kvs[0], string(queue.Kvs[0].Key)
		doing := fmt.Sprintf("packs %s, %.40s", strings.TrimPrefix(key, "queue/"), order.Value)
		taken, err := w.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", order.ModRevision)).
			Then(clientv3.OpDelete(key), w.putOwn("workers/", doing)).Commit()
		if err != nil || taken.Succeeded {
			return queue.Count - 1, err
		}
	}
}

// lead writes the report, if the worker has the oldest key in the election, and still has it at the time of the write.
func (w *worker) lead(ctx context.Context, waiting int64) error {
	key := "election/" + w.name
	oldest, err := w.Get(ctx, "election/", clientv3.WithFirstCreate()...)
	if err != nil || oldest.Count == 0 || string(oldest.Kvs[0].Key) != key {
		return err
	}
	report := fmt.Sprintf(`{"waiting":%d,"workers":%d,"leader":%q}`, waiting, oldest.Count, w.name)
	puts := []clientv3.Op{clientv3.OpPut("report", report)}
	if string(oldest.Kvs[0].Value) != "leader" {
		puts = append(puts, w.putOwn("election/", "leader"))
	}
	stillLeads := clientv3.Compare(clientv3.CreateRevision(key), "=", oldest.Kvs[0].CreateRevision)
	_, err = w.Txn(ctx).If(stillLeads).Then(puts...).Commit()
	return err
}
