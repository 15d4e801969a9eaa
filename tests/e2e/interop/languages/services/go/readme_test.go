// The rest of this file is the example in the project's README.

package worker

import (
	"context"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func TestOldRevisionIsGone(t *testing.T) {
	etcd := upkeeptest.Start(t, upkeeptest.LikeEtcd, "--", "--auto-compaction-retention=10m")
	client, _ := clientv3.New(clientv3.Config{Endpoints: etcd.Client("shop")})
	defer client.Close()
	ctx := context.Background()
	old, _ := client.Put(ctx, "price", "3")
	client.Put(ctx, "price", "4")
	etcd.Advance(time.Hour)
	_, err := client.Get(ctx, "price", clientv3.WithRev(old.Header.Revision))
	if err != rpctypes.ErrCompacted {
		t.Fatal("expected a compaction, got", err)
	}
}
