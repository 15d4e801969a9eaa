package undo

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/changes"
	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/keyspace"
)

// keysPerGet is about how many keys of a range cost as much as one that is read by its name.
const keysPerGet = 4

// openCluster makes the planner read from the job's cluster. A watch names the changed keys, so that a small mistake
// needs no comparison of all keys.
func (p *planner) openCluster(ctx context.Context, j *Job, current int64) error {
	p.history = clusterHistory{j, current}
	if err := j.CheckReadable(ctx, p.first-1); err != nil {
		return err
	}
	var changed, put []string
	feed := j.After(ctx, p.first-1)
	err := feed.Until(p.last, func(e *clientv3.Event) {
		key := string(e.Kv.Key)
		changed = appendToSet(changed, key)
		if e.Type == mvccpb.PUT {
			put = appendToSet(put, key)
		}
	})
	feed.Close()
	if errors.Is(err, changes.ErrNoProgress) {
		return p.openStates(ctx, j.Prefix)
	}
	if err != nil {
		return err
	}
	if p.before, err = j.cursorFor(ctx, changed, p.first-1); err != nil {
		return err
	}
	p.after, err = j.cursorFor(ctx, put, p.last)
	return err
}

// appendToSet appends a key. It removes the duplicates before the slice grows, so that its size follows the number of
// different keys.
func appendToSet(keys []string, key string) []string {
	if len(keys) == cap(keys) {
		keys = sortedSet(keys)
		keys = slices.Grow(keys, len(keys))
	}
	return append(keys, key)
}

func sortedSet(keys []string) []string {
	slices.Sort(keys)
	return slices.Compact(keys)
}

// cursorFor returns the pairs of some keys at a revision. It reads a range if that has few other keys.
func (j *Job) cursorFor(ctx context.Context, keys []string, revision int64) (keyspace.Cursor, error) {
	keys = sortedSet(keys)
	if len(keys) <= keyspace.MaxTxnKeys {
		return keyspace.Listed(ctx, j.KV, keys, revision)
	}
	first, end := keys[0], keys[len(keys)-1]+"\x00"
	resp, err := j.KV.Get(ctx, first, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithCountOnly())
	if err != nil {
		return nil, err
	}
	if resp.Count > keysPerGet*int64(len(keys)) {
		return keyspace.Listed(ctx, j.KV, keys, revision)
	}
	return keyspace.Among(ctx, j.KV, keys, revision)
}

// clusterHistory is the history of a job's own cluster, up to its current revision.
type clusterHistory struct {
	job     *Job
	current int64
}

func (c clusterHistory) At(ctx context.Context, prefix string, revision int64) (keyspace.Cursor, error) {
	return keyspace.FromCluster(ctx, c.job.KV, prefix, revision)
}

func (c clusterHistory) Later(ctx context.Context, prefix string, last int64) (map[string]int64, int64, error) {
	later := c.job.watch(ctx, prefix, last)
	defer later.close()
	err := later.catchUp(c.current)
	if later.gap != nil {
		return later.first, last, err
	}
	return later.first, c.current, err
}
