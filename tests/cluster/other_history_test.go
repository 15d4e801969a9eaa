package cluster_test

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func sleepUntilClockGivesRevisions() {
	time.Sleep(time.Until(time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC)))
}

// The client has used a forced cluster, which was then discarded.
func TestWatcherOfAnotherHistoryIsCancelled(t *testing.T) {
	for name, options := range map[string][]cluster.Option{"upkeep": nil, "like etcd": {cluster.LikeEtcd()}} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				sleepUntilClockGivesRevisions()
				c := cluster.Start(t, append(options, cluster.Members(1))...)
				c.Put("k", "v")
				select {
				case resp := <-c.Client().Watch(t.Context(), "k", clientv3.WithRev(revision.OfClock(time.Now()))):
					if options != nil || !errors.Is(resp.Err(), rpctypes.ErrCompacted) {
						t.Errorf("the watcher gets %+v", resp)
					}
				case <-time.After(time.Minute):
					if options == nil {
						t.Error("the watcher waits")
					}
				}
			})
		})
	}
}

func TestMemberThatLagsBehindARestoreKeepsNewWatchers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sleepUntilClockGivesRevisions()
		c := cluster.Start(t)
		leader, slow := c.Leader(), c.Follower()
		before, ended := c.Put("k", "v"), make(chan error)
		go func() {
			_, err := leader.Server().RestoreOnline(t.Context(), restore.Options{
				ToRevision: before,
				Report: func(phase string, _, _ int64) {
					if phase == "commit" {
						slow.Stall(stall.Applier, 2*time.Second)
					}
				},
			})
			ended <- err
		}()
		c.Wait("the leader to apply the restore", func() bool { return leader.Server().Revision() > before })
		if slow.Server().Revision() != before {
			t.Fatal("the member does not lag")
		}
		watch := slow.Client().Watch(t.Context(), "k", clientv3.WithRev(leader.Server().Revision()+1))
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		c.Put("k", "after")
		if resp := <-watch; len(resp.Events) != 1 {
			t.Errorf("the watcher gets %+v", resp)
		}
	})
}
