package catalog

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Clean is the job that maintains the cluster: it compacts the history, defragments one member after the other, and lowers all alarms.
func (c *Catalog) Clean(ctx context.Context) error {
	now, err := c.get(ctx, items, clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	err = c.try(ctx, func(ctx context.Context) error {
		_, err := c.client.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
		return err
	})
	switch {
	case errors.Is(err, rpctypes.ErrCompacted) && bug("skips-rest"):
		return nil // another job has done the work
	case errors.Is(err, rpctypes.ErrFutureRev):
		return c.Clean(ctx) // the cluster was restored
	case err != nil && !errors.Is(err, rpctypes.ErrCompacted):
		return err
	}
	for _, endpoint := range c.endpoints {
		if err := c.try(ctx, func(ctx context.Context) error {
			_, err := c.client.Defragment(ctx, endpoint)
			return err
		}); err != nil {
			return err
		}
	}
	return c.try(ctx, func(ctx context.Context) error {
		_, err := c.client.AlarmDisarm(ctx, &clientv3.AlarmMember{})
		return err
	})
}
