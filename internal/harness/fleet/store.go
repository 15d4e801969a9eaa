package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Holder returns the pair of a key. If the key does not exist, it returns the oldest pair below it, or else nil: locks
// and elections have a key for each contender, and the oldest one belongs to the holder.
func (f *Fleet) Holder(ctx context.Context, key string) (*mvccpb.KeyValue, error) {
	leader, err := f.LeaderOfMajority(ctx)
	if err != nil {
		return nil, err
	}
	client := leader.Client()
	if leader.Blocked() {
		client = f.Client()
	}
	ctx, cancel := context.WithTimeout(ctx, LongestChange)
	defer cancel()
	below := strings.TrimSuffix(key, "/") + "/"
	for _, get := range []clientv3.Op{clientv3.OpGet(key), clientv3.OpGet(below, clientv3.WithFirstCreate()...)} {
		response, err := client.Do(ctx, get)
		if err != nil {
			return nil, fmt.Errorf("reading %q: %w", key, err)
		}
		if pairs := response.Get().Kvs; len(pairs) > 0 {
			return pairs[0], nil
		}
	}
	return nil, nil
}

// Empty deletes all alarms, users, leases and keys, and their history. It returns the current revision.
func (o Operator) Empty(ctx context.Context) (revision int64, err error) {
	if err := o.Disarm(ctx); err != nil {
		return 0, err
	}
	client := o.ClientBesides(nil)
	if err := cmp.Or(removeUsers(ctx, client), revokeLeases(ctx, client)); err != nil {
		return 0, err
	}
	deleted, err := client.Delete(ctx, "\x00", clientv3.WithFromKey())
	if err != nil {
		return 0, err
	}
	if err = o.Compact(ctx, deleted.Header.Revision); errors.Is(err, rpctypes.ErrCompacted) {
		err = o.Settle(ctx)
	}
	return deleted.Header.Revision, err
}

func removeUsers(ctx context.Context, client *clientv3.Client) error {
	status, err := client.AuthStatus(ctx)
	if err != nil {
		return err
	}
	if status.Enabled {
		if _, err := client.AuthDisable(ctx); err != nil {
			return err
		}
	}
	users, err := client.UserList(ctx)
	if err != nil {
		return err
	}
	for _, name := range users.Users {
		if _, err := client.UserDelete(ctx, name); err != nil {
			return err
		}
	}
	roles, err := client.RoleList(ctx)
	if err != nil {
		return err
	}
	for _, name := range roles.Roles {
		if _, err := client.RoleDelete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func revokeLeases(ctx context.Context, client *clientv3.Client) error {
	leases, err := client.Leases(ctx)
	if err != nil {
		return err
	}
	var revoked sync.WaitGroup
	for _, lease := range leases.Leases {
		revoked.Go(func() { _, _ = client.Revoke(ctx, lease.ID) }) // fails if the lease has just expired
	}
	revoked.Wait()
	return nil
}
