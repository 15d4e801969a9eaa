package undo

import (
	"cmp"
	"context"
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/changes"
)

// laterWrites notes the first write to each key. Only this reveals a key that was put and deleted again.
type laterWrites struct {
	job    *Job
	source changes.Source
	ctx    context.Context // of the feed
	close  context.CancelFunc
	feed   *changes.Feed

	first map[string]int64
	done  string // the keys up to this one need no more attention
	gap   error  // why writes may be missing, or nil
}

// watch begins to note the writes after a revision.
func (j *Job) watch(ctx context.Context, prefix string, after int64) *laterWrites {
	l := &laterWrites{job: j, source: j.Source, first: map[string]int64{}, gap: j.noProgress}
	l.source.Prefix = prefix
	l.ctx, l.close = context.WithCancel(ctx)
	l.feed = l.source.After(l.ctx, after)
	return l
}

// catchUp notes the writes up to a revision, as far as the cluster tells them.
func (l *laterWrites) catchUp(revision int64) error {
	for l.job.noProgress == nil {
		err := l.feed.Until(revision, func(e *clientv3.Event) {
			if key := string(e.Kv.Key); key > l.done {
				l.first[key] = cmp.Or(l.first[key], e.Kv.ModRevision)
			}
		})
		compacted, isCompacted := errors.AsType[*changes.CompactedError](err)
		switch {
		case isCompacted:
			l.feed.Close()
			l.feed = l.source.After(l.ctx, compacted.Revision)
		case errors.Is(err, changes.ErrNoProgress):
			l.job.noProgress = err
		default:
			return err
		}
		l.gap = err
	}
	l.feed.Close() // the client would buffer its events
	return nil
}
