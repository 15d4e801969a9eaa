package catalog

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// ErrFull means that the cluster has no space.
var ErrFull = errors.New("the cluster is full; try again later")

// Archive moves an item to the archive. A user waits for it, so it returns ErrFull instead of waiting for space.
func (c *Catalog) Archive(ctx context.Context, item string) error {
	return c.try(ctx, func(ctx context.Context) error {
		found, err := c.client.Get(ctx, items+item)
		if err != nil || len(found.Kvs) == 0 {
			return err
		}
		save := clientv3.OpPut(archive+item, string(found.Kvs[0].Value))
		if bug("two-steps") {
			return c.removeAndSave(ctx, item, save)
		}
		unchanged := clientv3.Compare(clientv3.ModRevision(items+item), "=", found.Kvs[0].ModRevision)
		moved, err := c.client.Txn(ctx).If(unchanged).Then(clientv3.OpDelete(items+item), save).Commit()
		if err == nil && !moved.Succeeded {
			return errAgain
		}
		return unlessFull(err)
	})
}

// removeAndSave repeats each of its steps after a timeout. But a full cluster accepts the first step, and refuses the second one.
func (c *Catalog) removeAndSave(ctx context.Context, item string, save clientv3.Op) error {
	if err := c.Remove(ctx, item); err != nil {
		return err
	}
	return c.try(ctx, func(ctx context.Context) error {
		_, err := c.client.Do(ctx, save)
		return unlessFull(err)
	})
}

func unlessFull(err error) error {
	if errors.Is(err, rpctypes.ErrNoSpace) {
		return ErrFull
	}
	return err
}
