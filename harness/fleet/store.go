package fleet

import (
	"context"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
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
