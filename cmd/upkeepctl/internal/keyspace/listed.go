package keyspace

import (
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// MaxTxnKeys is the default of --max-txn-ops.
const MaxTxnKeys = 128

// Read returns the pairs of some keys at a revision, with nil for each missing one. It also returns the current
// revision. It needs one transaction.
func Read(ctx context.Context, kv clientv3.KV, keys []string, revision int64) ([]*mvccpb.KeyValue, int64, error) {
	gets := make([]clientv3.Op, len(keys))
	for i, key := range keys {
		gets[i] = clientv3.OpGet(key, clientv3.WithRev(revision))
	}
	resp, err := kv.Txn(ctx).Then(gets...).Commit()
	if err != nil {
		return nil, 0, err
	}
	pairs := make([]*mvccpb.KeyValue, len(keys))
	for i, r := range resp.Responses {
		if found := r.GetResponseRange().Kvs; len(found) > 0 {
			pairs[i] = found[0]
		}
	}
	return pairs, resp.Header.Revision, nil
}

// Listed returns the pairs that the keys of a sorted list have at a revision of a cluster.
func Listed(ctx context.Context, kv clientv3.KV, keys []string, revision int64) (Cursor, error) {
	l := &listed{kv: kv, unread: keys, revision: revision, limit: MaxTxnKeys}
	return l, l.fill(ctx)
}

type listed struct {
	kv       clientv3.KV
	unread   []string
	revision int64
	limit    int // number of keys in a transaction
	page     []*mvccpb.KeyValue
}

func (l *listed) Pair() *mvccpb.KeyValue {
	if len(l.page) == 0 {
		return nil
	}
	return l.page[0]
}

func (l *listed) Advance(ctx context.Context) error {
	l.page = l.page[1:]
	return l.fill(ctx)
}

// fill reads until the page has a pair, or no key is left.
func (l *listed) fill(ctx context.Context) error {
	for len(l.page) == 0 && len(l.unread) > 0 {
		n := min(l.limit, len(l.unread))
		pairs, _, err := Read(ctx, l.kv, l.unread[:n], l.revision)
		if IsTooLarge(err) && n > 1 {
			l.limit = n / 2
			continue
		}
		if err != nil {
			return err
		}
		l.unread = l.unread[n:]
		for _, pair := range pairs {
			if pair != nil {
				l.page = append(l.page, pair)
			}
		}
	}
	return nil
}

// Among is like Listed, but reads the ranges between the keys, which is faster if they have few other keys. Each
// range is short, because a member counts all of its keys for each page.
func Among(ctx context.Context, kv clientv3.KV, keys []string, revision int64) (Cursor, error) {
	a := &among{unread: keys, pages: &Pages{kv: kv, limit: firstPageKeys, revision: revision}}
	return a, a.seek(ctx)
}

type among struct {
	pages          *Pages
	wanted, unread []string // the keys in the range of pages, and after it
}

func (a *among) Pair() *mvccpb.KeyValue { return a.pages.Pair() }

func (a *among) Advance(ctx context.Context) error {
	if err := a.pages.Advance(ctx); err != nil {
		return err
	}
	return a.seek(ctx)
}

// seek moves on until the pair has a key of the list.
func (a *among) seek(ctx context.Context) (err error) {
	for err == nil {
		switch pair := a.pages.Pair(); {
		case pair == nil && len(a.unread) == 0:
			return nil
		case pair == nil:
			n := min(len(a.unread), maxPageKeys)
			a.wanted, a.unread = a.unread[:n], a.unread[n:]
			a.pages.next, a.pages.end = a.wanted[0], a.wanted[n-1]+"\x00"
			err = a.pages.read(ctx)
		case a.wanted[0] < string(pair.Key):
			a.wanted = a.wanted[1:]
		case a.wanted[0] > string(pair.Key):
			err = a.pages.Advance(ctx)
		default:
			return nil
		}
	}
	return err
}
