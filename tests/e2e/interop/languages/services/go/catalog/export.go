package catalog

import (
	"context"
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const pageSize = 2

// Export returns the names of all items at one moment. It reads them in pages, and calls progress after each page.
func (c *Catalog) Export(ctx context.Context, progress func()) (names []string, err error) {
	from, revision := items, int64(0)
	for {
		page, err := c.get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(items)), clientv3.WithLimit(pageSize), clientv3.WithRev(revision))
		switch {
		case errors.Is(err, rpctypes.ErrCompacted) && bug("ends-early"):
			return names, nil // there is nothing more to read at this revision
		case errors.Is(err, rpctypes.ErrCompacted), errors.Is(err, rpctypes.ErrFutureRev):
			names, from, revision = nil, items, 0
			continue
		case err != nil:
			return nil, err
		case revision == 0:
			revision = page.Header.Revision
		}
		for _, pair := range page.Kvs {
			names, from = append(names, strings.TrimPrefix(string(pair.Key), items)), string(pair.Key)+"\x00"
		}
		if !page.More {
			return names, nil
		}
		progress()
	}
}
