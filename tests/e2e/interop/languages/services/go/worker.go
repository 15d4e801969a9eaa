// Package worker is a worker of a job queue. One of the workers leads, and each job is claimed by one worker at a time.
package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// ttl is the number of seconds after which the others take over from a worker that has crashed.
const ttl = 10

// Worker is one worker.
type Worker struct {
	client *clientv3.Client
	lease  clientv3.LeaseID
}

// Start connects a worker, and enters it in the election.
func Start(ctx context.Context, endpoints []string) (*Worker, error) {
	// DialTimeout also limits the wait for the first renewal of a lease.
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: time.Minute, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	w := &Worker{client: client}
	if err := w.enter(ctx); err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return w, nil
}

// enter gets a lease, waits until the client renews it, and creates the worker's key in the election.
func (w *Worker) enter(ctx context.Context) error {
	granted, err := w.client.Grant(ctx, ttl)
	if err != nil {
		return err
	}
	w.lease = granted.ID
	renewals, err := w.client.KeepAlive(w.client.Ctx(), w.lease)
	if err != nil {
		return err
	}
	<-renewals // if the lease is lost instead, the next request fails
	_, err = w.create(ctx, "election/"+w.id(), clientv3.WithLease(w.lease))
	return err
}

// Close disconnects the worker. Its lease expires later.
func (w *Worker) Close() error { return w.client.Close() }

func (w *Worker) id() string { return fmt.Sprintf("%x", w.lease) }

// Leads reports whether this worker has the oldest key in the election.
func (w *Worker) Leads(ctx context.Context) (bool, error) {
	names, _, err := w.names(ctx, "election/")
	return len(names) > 0 && names[0] == w.id(), err
}

// Submit adds a job.
func (w *Worker) Submit(ctx context.Context, job string) error {
	_, err := w.create(ctx, "jobs/"+job)
	return err
}

// Jobs returns the jobs that are not finished, oldest first.
func (w *Worker) Jobs(ctx context.Context) ([]string, error) {
	jobs, _, err := w.names(ctx, "jobs/")
	return jobs, err
}

// Claim blocks until it has claimed a job, and returns that job.
func (w *Worker) Claim(ctx context.Context) (string, error) {
	for {
		jobs, revision, err := w.names(ctx, "jobs/")
		if err != nil {
			return "", err
		}
		for _, job := range jobs {
			if owner, err := w.create(ctx, "claims/"+job, clientv3.WithLease(w.lease)); err != nil || owner == w.lease {
				return job, err
			}
		}
		// Wait for any change. If the history is compacted, the next read shows the current state.
		watching, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
		<-w.client.Watch(watching, "", clientv3.WithPrefix(), clientv3.WithRev(revision+1))
		cancel()
	}
}

// Finish removes a job, unless this worker has lost its claim.
func (w *Worker) Finish(ctx context.Context, job string) error {
	claim := "claims/" + job
	return w.txn(ctx, clientv3.Compare(clientv3.LeaseValue(claim), "=", w.lease), clientv3.OpDelete(claim), clientv3.OpDelete("jobs/"+job))
}

func (w *Worker) names(ctx context.Context, prefix string) (names []string, revision int64, err error) {
	response, err := w.client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return nil, 0, err
	}
	for _, pair := range response.Kvs {
		names = append(names, strings.TrimPrefix(string(pair.Key), prefix))
	}
	return names, response.Header.Revision, nil
}

// create creates a key unless it exists, and returns the lease that the key then has.
func (w *Worker) create(ctx context.Context, key string, options ...clientv3.OpOption) (clientv3.LeaseID, error) {
	if err := w.txn(ctx, clientv3.Compare(clientv3.CreateRevision(key), "=", 0), clientv3.OpPut(key, "", options...)); err != nil {
		return 0, err
	}
	// The outcome of the transaction does not tell who has created the key, because the answer to an earlier attempt may have been lost.
	response, err := w.client.Get(ctx, key)
	if err != nil || len(response.Kvs) == 0 {
		return 0, err
	}
	return clientv3.LeaseID(response.Kvs[0].Lease), nil
}

// txn repeats a transaction until a member answers. Its condition must make that safe.
func (w *Worker) txn(ctx context.Context, condition clientv3.Cmp, then ...clientv3.Op) error {
	for {
		_, err := w.client.Txn(ctx).If(condition).Then(then...).Commit()
		if ctx.Err() != nil || err == nil || errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err
		}
	}
}
