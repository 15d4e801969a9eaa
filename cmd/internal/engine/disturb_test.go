package engine

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
)

// startUnder starts a cluster whose clock is frozen, with a schedule.
func startUnder(t *testing.T, schedule string, like bool) (*Cluster, *clientv3.Client) {
	return start(t, func(s *Settings) { s.Speed, s.Schedule, s.LikeEtcd = 0, must(faults.ParseSchedule(schedule)), like })
}

// watch returns the events of the key "k", once the watcher exists.
func watch(t *testing.T, client *clientv3.Client) clientv3.WatchChan {
	events := client.Watch(request(t), "k", clientv3.WithCreatedNotify())
	<-events
	return events
}

func TestScheduledGap(t *testing.T) {
	c, client := startUnder(t, "2:gap", false)
	put(t, client, "k")
	disconnected, spared := watch(t, client), watch(t, named(t, c, faults.SparedClient))
	must(client.Delete(request(t), "k"))
	if response := <-disconnected; response.Err() != rpctypes.ErrCompacted {
		t.Errorf("the watcher: %+v", response)
	}
	if response := <-spared; len(response.Events) != 1 {
		t.Errorf("the observer: %+v", response)
	}
	if n := count(t, client, ""); n != 0 {
		t.Errorf("%d keys remain", n)
	}
}

func TestScheduledNoSpace(t *testing.T) {
	for _, like := range []bool{false, true} {
		_, client := startUnder(t, "1:nospace,2:nospace-stored", like)
		for _, key := range []string{"refused", "stored"} {
			if _, err := client.Put(request(t), key, ""); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Errorf("%s: %v", key, err)
			}
		}
		put(t, client, "k")
		if stored := count(t, client, "stored") == 1; stored != like || count(t, client, "refused") != 0 {
			t.Errorf("like etcd is %v, and stored is %v", like, stored)
		}
	}
}

func TestScheduledBlock(t *testing.T) {
	c, _ := startUnder(t, "1:blocked", false)
	client, before := connectTo(t, c, 1), *status(t, c).Time
	if _, err := client.Put(request(t), "k", ""); !errors.Is(err, rpctypes.ErrTimeout) {
		t.Error(err)
	}
	put(t, connectTo(t, c, 2), "other")
	if passed := status(t, c).Time.Sub(before).Round(time.Second); passed != faults.RequestTimeout {
		t.Errorf("%v passed", passed)
	}
	if count(t, client, "k") != 1 || status(t, c).Time.Sub(before) < faults.ScheduledBlock {
		t.Error("the write is lost, or the read has not waited")
	}
}

func TestScheduledRestore(t *testing.T) {
	c, client := startUnder(t, "2:restore", false)
	put(t, client, "acknowledged")
	events := watch(t, client)
	if _, err := client.Put(request(t), "k", ""); err == nil {
		t.Error("the write that is undone was acknowledged")
	}
	seen := (<-events).Events[0].Kv.ModRevision
	status(t, c) // waits for the restore
	if all := must(client.Get(request(t), "", clientv3.WithPrefix())); all.Count != 1 || all.Header.Revision > seen-lostRevisions {
		t.Errorf("%v; the watcher has seen revision %d", all, seen)
	}
	mustShow(t, c, "restored a snapshot from before this request: m1, m2, m3 continue from revision 2")
}
