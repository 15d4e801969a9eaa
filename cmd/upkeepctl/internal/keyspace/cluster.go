package keyspace

import (
	"cmp"
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// FromCluster accepts these in place of a revision.
const (
	// Present reads all pages at the revision that is current at the start.
	Present int64 = 0
	// Moving reads each page at the revision that is current then, so no compaction can overtake it.
	Moving int64 = -1
)

// The number of keys in a page adapts to their size, so that a page has about pageBytes.
const (
	firstPageKeys, maxPageKeys = 32, 4096
	pageBytes                  = 1 << 20
)

// Pages is a Cursor that reads from a cluster.
type Pages struct {
	kv        clientv3.KV
	next, end string // the range that has not been read
	limit     int64  // number of keys in the next page
	revision  int64
	page      []*mvccpb.KeyValue
	more      bool // whether another page follows
}

// FromCluster returns the keys with a prefix at a revision. After an error, the cursor is empty.
func FromCluster(ctx context.Context, kv clientv3.KV, prefix string, revision int64) (*Pages, error) {
	p := &Pages{
		kv: kv, next: cmp.Or(prefix, "\x00"), end: clientv3.GetPrefixRangeEnd(prefix),
		limit: firstPageKeys, revision: revision,
	}
	return p, p.read(ctx)
}

// Revision returns the revision of the pairs, or Moving.
func (p *Pages) Revision() int64 { return p.revision }

// Pair implements Cursor.
func (p *Pages) Pair() *mvccpb.KeyValue {
	if len(p.page) == 0 {
		return nil
	}
	return p.page[0]
}

// Advance implements Cursor.
func (p *Pages) Advance(ctx context.Context) error {
	if p.page = p.page[1:]; len(p.page) > 0 || !p.more {
		return nil
	}
	return p.read(ctx)
}

func (p *Pages) read(ctx context.Context) error {
	resp, err := p.kv.Get(ctx, p.next,
		clientv3.WithRange(p.end), clientv3.WithLimit(p.limit), clientv3.WithRev(max(p.revision, 0)))
	if IsTooLarge(err) && p.limit > 1 {
		p.limit = max(1, p.limit/16) // the member has read the whole page in vain, so shrink it quickly
		return p.read(ctx)
	}
	if err != nil {
		return err
	}
	if p.revision == Present {
		p.revision = resp.Header.Revision
	}
	p.page, p.more = resp.Kvs, resp.More
	size := 0
	for _, kv := range p.page {
		size += len(kv.Key) + len(kv.Value)
		p.next = string(kv.Key) + "\x00"
	}
	if size > pageBytes {
		p.limit = max(1, p.limit/2)
	} else if size < pageBytes/2 {
		p.limit = min(maxPageKeys, p.limit*2)
	}
	return nil
}
