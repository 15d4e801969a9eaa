package cluster_test

import (
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A member lags while the user of a watcher is deleted, and added again with the same role. The watcher must end,
// however the member catches up. The watcher of another user continues, also after a rebuild.
func TestWatcherEndsWithItsUserOnALaggingMember(t *testing.T) {
	for _, transfer := range []bool{false, true} {
		t.Run(fmt.Sprint("state transfer=", transfer), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { watcherEndsWithItsUser(t, transfer) })
		})
	}
}

func watcherEndsWithItsUser(t *testing.T, transfer bool) {
	c := cluster.Start(t, cluster.Configure(func(cfg *config.Config) {
		cfg.BcryptCost = 4
		if transfer {
			cfg.SnapshotCount, cfg.SnapshotCatchUpEntries, cfg.Upkeep.KeepLogBytes = 10, 5, -1
		}
	}))
	leader, lagging := c.Leader(), c.Follower()
	logIn := func(m *cluster.Member, user string) *clientv3.Client {
		cfg := c.ClientConfig()
		cfg.Endpoints, cfg.Username, cfg.Password = []string{m.ClientURL()}, user, "first"
		client, err := clientv3.New(cfg)
		must(t, err)
		t.Cleanup(func() { client.Close() })
		return client
	}
	add := func(admin *clientv3.Client, user, password string) {
		_, err := admin.UserAdd(ctx, user, password)
		must(t, err)
		_, err = admin.UserGrantRole(ctx, user, "root")
		must(t, err)
	}
	for _, user := range []string{"root", "ann", "bob"} {
		add(leader.Client(), user, "first")
	}
	_, err := leader.Client().AuthEnable(ctx)
	must(t, err)
	root := logIn(leader, "root")
	ann := logIn(lagging, "ann").Watch(t.Context(), "secret", clientv3.WithCreatedNotify())
	bob := logIn(lagging, "bob").Watch(t.Context(), "secret", clientv3.WithCreatedNotify())
	<-ann
	<-bob

	c.Partition(lagging)
	_, err = root.UserDelete(ctx, "ann")
	must(t, err)
	add(root, "ann", "second")
	for range 40 {
		_, err = root.Put(ctx, "other", "")
		must(t, err)
		time.Sleep(time.Second)
	}
	c.Heal()
	c.WaitApplied()
	if _, err := lagging.Server().Rebuild(t.Context(), repair.Options{}); err != nil {
		t.Fatal(err)
	}
	_, err = root.Put(ctx, "secret", "")
	must(t, err)
	if r := <-ann; len(r.Events) > 0 {
		t.Errorf("the deleted user has received %v", r.Events)
	}
	if r := <-bob; len(r.Events) != 1 {
		t.Errorf("the other user has received %+v, want an event", r)
	}
}
