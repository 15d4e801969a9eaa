package catalog

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Deliver adds n pieces to the stock of an item. It also writes a receipt, which shows whether an attempt has taken effect despite an error.
func (c *Catalog) Deliver(ctx context.Context, item string, n int) error {
	receipt := receipts + rand.Text()
	var conditions []clientv3.Cmp
	return c.try(ctx, func(ctx context.Context) error {
		found, err := c.client.Get(ctx, stock+item)
		if err != nil {
			return err
		}
		have, revision := 0, int64(0)
		if len(found.Kvs) > 0 {
			revision = found.Kvs[0].ModRevision
			if have, err = strconv.Atoi(string(found.Kvs[0].Value)); err != nil {
				return err
			}
		}
		result, err := c.client.Txn(ctx).
			If(append(conditions, clientv3.Compare(clientv3.ModRevision(stock+item), "=", revision))...).
			Then(clientv3.OpPut(stock+item, strconv.Itoa(have+n)), clientv3.OpPut(receipt, "")).
			Else(clientv3.OpGet(receipt)).Commit()
		switch {
		case errors.Is(err, rpctypes.ErrNoSpace) && bug("counts-twice"):
			// The write was refused, so the next attempt need not look for the receipt.
		case err != nil:
			conditions = []clientv3.Cmp{clientv3.Compare(clientv3.CreateRevision(receipt), "=", 0)}
		case !result.Succeeded && result.Responses[0].GetResponseRange().Count == 0:
			return errAgain
		}
		return err
	})
}
