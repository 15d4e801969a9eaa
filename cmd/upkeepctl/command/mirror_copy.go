package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/keyspace"
)

// copy makes the mirrored range at the destination equal to the source, and returns the revision of the source that it
// has copied. It reads both sides in the order of the keys, so it needs memory for a few pages only:
//
//	source       a  b  c     e
//	destination  a     c  d  e
//	                |     |
//	                |     only here: deleted if the source shows that d was deleted there, otherwise kept
//	                written
func (m *mirroring) copy(ctx context.Context) (rev int64, err error) {
	source, err := keyspace.FromCluster(ctx, m.source, m.f.prefix, keyspace.Present)
	if err != nil {
		return 0, err
	}
	dest, err := keyspace.FromCluster(ctx, m.dest, m.destPrefix(), keyspace.Moving)
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		fmt.Fprintln(m.notices, "The user may not read the keys at the destination, so keys that were deleted at the source remain there.")
		err = nil // dest is empty
	}
	if err != nil {
		return 0, err
	}
	isEmpty := source.Pair() == nil // perhaps by mistake, so nothing is deleted because of this
	extra := int64(0)
	for source.Pair() != nil || dest.Pair() != nil {
		from, to := source.Pair(), dest.Pair()
		order := 1 // of the key at the source, relative to that at the destination
		switch {
		case to == nil:
			order = -1
		case from != nil:
			order = bytes.Compare([]byte(m.name(from.Key)), to.Key)
		}
		switch {
		case order < 0 || order == 0 && (to.Lease != 0 || !bytes.Equal(from.Value, to.Value)): // a put detaches a lease
			err = m.write(ctx, clientv3.OpPut(m.name(from.Key), string(from.Value)), len(from.Value))
		case order > 0 && m.f.deleteExtra && !isEmpty:
			err = m.write(ctx, clientv3.OpDelete(string(to.Key)), 0)
		case order > 0:
			extra++
		}
		if err == nil && order <= 0 {
			err = source.Advance(ctx)
		}
		if err == nil && order >= 0 {
			err = dest.Advance(ctx)
		}
		if err != nil {
			return 0, err
		}
	}
	if err := m.flush(ctx); err != nil {
		return 0, err
	}
	return source.Revision(), m.deleteMissed(ctx, source.Revision(), extra, isEmpty)
}

// write queues an operation of the copy. It limits the size of transactions, because servers refuse large ones.
func (m *mirroring) write(ctx context.Context, op clientv3.Op, size int) error {
	const most = 1 << 20
	if uint(len(m.ops)) >= m.f.maxOps || m.bytes+size > most {
		if err := m.flush(ctx); err != nil {
			return err
		}
	}
	m.ops = append(m.ops, op)
	m.bytes += size
	return nil
}

// deleteMissed deletes the keys at the destination that were deleted at the source up to a revision. extra is the number
// of keys that exist only at the destination. deleteMissed prints how many of them it has deleted and kept.
func (m *mirroring) deleteMissed(ctx context.Context, rev, extra int64, isEmpty bool) error {
	if extra == 0 {
		return nil
	}
	deleted, err := m.replayDeletions(ctx, rev)
	if err != nil {
		return err
	}
	m.total.Add(deleted)
	if deleted > 0 {
		fmt.Fprintf(m.notices, "Deleted %d keys at the destination that were deleted at the source.\n", deleted)
	}
	kept := extra - deleted
	switch {
	case kept <= 0:
	case m.f.deleteExtra && isEmpty:
		fmt.Fprintf(m.notices, "Kept %d keys at the destination, because the source has no keys to mirror. Check --endpoints and --prefix.\n", kept)
	default:
		fmt.Fprintf(m.notices, "Kept %d keys at the destination that the source does not have, because its history does not show that they were copied from there and deleted. "+
			"--delete-extra deletes them.\n", kept)
	}
	return nil
}

// replayDeletions reads all deletions up to a revision that the history of the source contains, and repeats them at the
// destination. It returns the number of keys that it has deleted there.
func (m *mirroring) replayDeletions(ctx context.Context, rev int64) (deleted int64, err error) {
	for from := int64(1); from <= rev; {
		var some []*clientv3.Event
		if some, from, err = m.deletions(ctx, from, rev); err != nil {
			return deleted, err
		}
		n, err := m.repeatDeletions(ctx, some, rev)
		if deleted += n; err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// deletions returns some deletions at the source, and the revision from which to continue. It does nothing else while it
// reads them: the client library stores all events that the caller has not received yet, without a limit.
func (m *mirroring) deletions(ctx context.Context, from, rev int64) (found []*clientv3.Event, next int64, err error) {
	const (
		most   = 50_000
		asking = 100 * time.Millisecond // interval at which the source is asked whether it has sent everything
	)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tick := time.NewTicker(asking)
	defer tick.Stop()
	changes := m.source.Watch(ctx, m.f.prefix, clientv3.WithPrefix(), clientv3.WithRev(from), clientv3.WithFilterPut())
	for next = from; len(found) < most && next <= rev; {
		select {
		case <-tick.C:
			if err := m.source.RequestProgress(ctx); err != nil {
				return nil, 0, err
			}
		case resp, open := <-changes:
			switch {
			case !open:
				return nil, 0, errors.Join(ctx.Err(), errors.New("the watch of the source has ended"))
			case resp.CompactRevision != 0:
				return found, max(resp.CompactRevision, next+1), nil
			case resp.Err() != nil:
				return nil, 0, resp.Err()
			case resp.IsProgressNotify():
				next = max(next, resp.Header.Revision+1)
			case len(resp.Events) > 0: // all changes of a revision are in one response
				found = append(found, resp.Events...)
				next = resp.Events[len(resp.Events)-1].Kv.ModRevision + 1
			}
		}
	}
	return found, next, nil
}

// repeatDeletions deletes keys at the destination, except for those that exist again at the source. It also keeps keys whose
// value has never been at the source: another program has written them, perhaps the mirror of another cluster.
func (m *mirroring) repeatDeletions(ctx context.Context, events []*clientv3.Event, rev int64) (deleted int64, err error) {
	const most = 128 // the default of --max-txn-ops of a server
	for some := range slices.Chunk(events, int(max(1, min(m.f.maxOps, most)))) {
		now, there := make([]clientv3.Op, len(some)), make([]clientv3.Op, len(some))
		for i, event := range some {
			now[i] = clientv3.OpGet(string(event.Kv.Key), clientv3.WithRev(rev), clientv3.WithCountOnly())
			there[i] = clientv3.OpGet(m.name(event.Kv.Key))
		}
		atSource, err := m.source.Txn(ctx).Then(now...).Commit()
		if err != nil {
			return deleted, err
		}
		atDest, err := m.dest.Txn(ctx).Then(there...).Commit()
		if err != nil {
			return deleted, err
		}
		copied, errs := make([]bool, len(some)), make([]error, len(some))
		var reading sync.WaitGroup
		for i, event := range some {
			if kvs := atDest.Responses[i].GetResponseRange().Kvs; len(kvs) > 0 && atSource.Responses[i].GetResponseRange().Count == 0 {
				reading.Go(func() { copied[i], errs[i] = m.hadValue(ctx, event.Kv, kvs[0].Value) })
			}
		}
		reading.Wait()
		if err := errors.Join(errs...); err != nil {
			return deleted, err
		}
		names := map[string]bool{} // a transaction may change a key only once
		for i, event := range some {
			if copied[i] {
				names[m.name(event.Kv.Key)] = true
			}
		}
		var deletes []clientv3.Op
		for name := range names {
			deletes = append(deletes, clientv3.OpDelete(name))
		}
		if len(deletes) == 0 {
			continue
		}
		done, err := m.dest.Txn(ctx).Then(deletes...).Commit()
		if err != nil {
			return deleted, err
		}
		for _, r := range done.Responses {
			deleted += r.GetResponseDeleteRange().Deleted
		}
	}
	return deleted, nil
}

// hadValue reports whether a key had the value at the source before it was deleted there, as far as the history shows it.
func (m *mirroring) hadValue(ctx context.Context, deletion *mvccpb.KeyValue, value []byte) (bool, error) {
	for before := deletion.ModRevision - 1; ; {
		resp, err := m.source.Get(ctx, string(deletion.Key), clientv3.WithRev(before))
		if errors.Is(err, rpctypes.ErrCompacted) {
			return false, nil
		}
		if err != nil || len(resp.Kvs) == 0 {
			return false, err
		}
		old := resp.Kvs[0]
		if bytes.Equal(old.Value, value) {
			return true, nil
		}
		if old.Version == 1 {
			return false, nil
		}
		before = old.ModRevision - 1
	}
}
