package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/faults"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// startUnder starts a cluster whose clock is frozen, with a schedule.
func startUnder(t *testing.T, schedule string, like bool) (*engine.Cluster, *clientv3.Client) {
	return Start(t, func(s *engine.Settings) {
		s.Speed, s.Schedule, s.LikeEtcd = 0, Must(faults.ParseSchedule(schedule)), like
	})
}

// watch returns the events of the key "k", once the watcher exists.
func watch(t *testing.T, client *clientv3.Client, options ...clientv3.OpOption) clientv3.WatchChan {
	events := client.Watch(Request(t), "k", append(options, clientv3.WithCreatedNotify())...)
	<-events
	return events
}

// after starts a watcher after a write. Without it, a watcher on a member that lags would receive that write.
func after(revision int64) clientv3.OpOption { return clientv3.WithRev(revision + 1) }

func TestScheduledGap(t *testing.T) {
	c, client := startUnder(t, "2:gap", false)
	start := after(Put(t, client, "k"))
	disconnected, spared := watch(t, client, start), watch(t, Named(t, c, faults.SparedClient), start)
	Must(client.Delete(Request(t), "k"))
	if response := <-disconnected; response.Err() != rpctypes.ErrCompacted {
		t.Errorf("the watcher: %+v", response)
	}
	if response := <-spared; len(response.Events) != 1 {
		t.Errorf("the observer: %+v", response)
	}
	if n := Count(t, client, ""); n != 0 {
		t.Errorf("%d keys remain", n)
	}
}

func TestScheduledNoSpace(t *testing.T) {
	for _, like := range []bool{false, true} {
		_, client := startUnder(t, "1:nospace,2:nospace-stored", like)
		for _, key := range []string{"refused", "stored"} {
			if _, err := client.Put(Request(t), key, ""); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Errorf("%s: %v", key, err)
			}
		}
		Put(t, client, "k")
		if stored := Count(t, client, "stored") == 1; stored != like || Count(t, client, "refused") != 0 {
			t.Errorf("like etcd is %v, and stored is %v", like, stored)
		}
	}
}

func TestScheduledBlock(t *testing.T) {
	c, _ := startUnder(t, "1:blocked", false)
	client, before := ConnectTo(t, c, 1), *Status(t, c).Time
	if _, err := client.Put(Request(t), "k", ""); !errors.Is(err, rpctypes.ErrTimeout) {
		t.Error(err)
	}
	Put(t, ConnectTo(t, c, 2), "other")
	if passed := Status(t, c).Time.Sub(before).Round(time.Second); passed != faults.RequestTimeout {
		t.Errorf("%v passed", passed)
	}
	if Count(t, client, "k") != 1 || Status(t, c).Time.Sub(before) < faults.ScheduledBlock {
		t.Error("the write is lost, or the read has not waited")
	}
}

func TestScheduledRestore(t *testing.T) {
	c, client := startUnder(t, "2:restore", false)
	Put(t, client, "acknowledged")
	events := watch(t, client)
	if _, err := client.Put(Request(t), "k", ""); err == nil {
		t.Error("the write that is undone was acknowledged")
	}
	seen := (<-events).Events[0].Kv.ModRevision
	Status(t, c) // waits for the restore
	if all := Must(client.Get(Request(t), "", clientv3.WithPrefix())); all.Count != 1 || all.Header.Revision > seen-engine.LostRevisions {
		t.Errorf("%v; the watcher has seen revision %d", all, seen)
	}
	mustShow(t, c, "restored a snapshot from before this request: m1, m2, m3 continue from revision 2")
}

// TestNamedFault checks that other requests do not shift a fault, and that the timeline names the cause.
func TestNamedFault(t *testing.T) {
	c, client := startUnder(t, "delete:k:gap", false)
	for others := range 2 {
		Do(t, c, "reset")
		events := watch(t, client, after(Put(t, client, "k")))
		for range others {
			Must(client.Delete(Request(t), "other"))
		}
		Must(client.Txn(Request(t)).Then(clientv3.OpDelete("k")).Commit())
		response := <-events
		mustShow(t, c, fmt.Sprintf("canceled: the history before revision %d is compacted", response.CompactRevision))
		mustShow(t, c, "by a compaction, and was not started again, so it never learned that k was deleted")
	}
}

func TestScheduledLossOfLeader(t *testing.T) {
	c, client := startUnder(t, "put:k:lost-leader", false)
	before := Must(client.Status(Request(t), c.Endpoints()[0])).Leader
	resumed := watch(t, client)
	demanding := client.Watch(clientv3.WithRequireLeader(Request(t)), "k", clientv3.WithCreatedNotify())
	<-demanding
	Put(t, client, "k")
	if response := <-demanding; response.Err() != rpctypes.ErrNoLeader {
		t.Errorf("the watcher that requires a leader: %+v", response)
	}
	if response := <-resumed; len(response.Events) != 1 {
		t.Errorf("the other watcher: %+v", response)
	}
	if Must(client.Status(Request(t), c.Endpoints()[0])).Leader == before {
		t.Error("the same member leads")
	}
}

func TestScheduledExpiry(t *testing.T) {
	for _, schedule := range []string{"put:k:expired", "get:expired"} {
		c, client := startUnder(t, schedule, false)
		grant := func() clientv3.LeaseID { return Must(client.Grant(Request(t), 3600)).ID }
		Put(t, client, "unrenewed", clientv3.WithLease(grant()))
		lease := grant()
		aboutAnother := clientv3.Compare(clientv3.Version("group"), "=", 0) // so k is no lock
		Must(client.Txn(Request(t)).If(aboutAnother).Then(clientv3.OpPut("k", "", clientv3.WithLease(lease))).Commit())
		renewals := Must(client.KeepAlive(Request(t), lease))
		<-renewals
		read := make(chan error)
		go func() { _, err := client.Get(Request(t), "k"); read <- err }()
		for range renewals { // the next renewal is due in 20 minutes
		}
		if Count(t, client, "k") != 0 || Count(t, client, "unrenewed") != 1 {
			t.Errorf("%s: the wrong lease has expired", schedule)
		}
		mustShow(t, c, "the lease of k expired, and its owner was notified")
		Put(t, client, "k", clientv3.WithLease(grant()))
		if err := <-read; err != nil {
			t.Error(err)
		}
	}
}

func TestScheduledFullCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	for _, like := range []bool{false, true} {
		c, client := startUnder(t, "put#2:full", like)
		revision := Put(t, client, "k")
		mustBeFull := func(when string) {
			if _, err := client.Put(Request(t), "k", ""); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Fatalf("%s: %v", when, err)
			}
		}
		disarm := func() { Must(client.AlarmDisarm(Request(t), &clientv3.AlarmMember{})) }
		mustBeFull("at first")
		Do(t, c, "advance 10m")
		mustBeFull("later")
		Must(client.Compact(Request(t), revision))
		for _, endpoint := range c.Endpoints() {
			disarm()
			mustShow(t, c, "m3, so the alarm returns")
			mustBeFull("before all members are defragmented")
			if s := Must(client.Status(Request(t), endpoint)); s.DbSize < s.DbSizeQuota || s.DbSizeInUse > s.DbSize/2 {
				t.Errorf("the status gives a job no reason to defragment: %v", s)
			}
			Must(client.Defragment(Request(t), endpoint))
		}
		mustBeFull("before the last disarm")
		disarm()
		Put(t, client, "k")
	}
}
