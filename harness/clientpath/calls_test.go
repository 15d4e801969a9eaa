package clientpath_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// contend starts a call of Lock or Campaign for the name "q". The channel receives its result.
func contend(t *testing.T, client *clientv3.Client, method string, lease clientv3.LeaseID) <-chan error {
	// The call has no deadline, because a member would measure that in virtual time.
	ctx, cancel := context.WithCancel(t.Context())
	timer := time.AfterFunc(time.Minute, cancel)
	result := make(chan error, 1)
	go func() {
		defer timer.Stop()
		var err error
		if conn := client.ActiveConnection(); method == "Lock" {
			_, err = v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("q"), Lease: int64(lease)})
		} else {
			_, err = v3electionpb.NewElectionClient(conn).Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("q"), Lease: int64(lease)})
		}
		result <- err
	}()
	return result
}

// TestClockStandsWhileContenderWaits checks that a call that waits for another client neither uses the time of other calls, nor lacks time
// when its turn has come.
func TestClockStandsWhileContenderWaits(t *testing.T) {
	for _, method := range []string{"Lock", "Campaign"} {
		t.Run(method, func(t *testing.T) {
			c, _ := Start(t, Frozen)
			Do(t, c, "lead 1")
			client := ConnectTo(t, c, 1)
			before, holder := *Status(t, c).Time, NewLease(t, client)
			if err := <-contend(t, client, method, holder); err != nil {
				t.Fatal(err)
			}
			waiting := contend(t, ConnectTo(t, c, 2), method, NewLease(t, client))
			vclock.Await(t.Context(), time.Minute, func() bool { return Count(t, client, "q/") != 1 })
			for range 20 {
				Put(t, client, "k")
				Must(client.Delete(Request(t), "k"))
			}
			if passed := Status(t, c).Time.Sub(before); passed > time.Second {
				t.Fatalf("%v passed while a contender waited", passed)
			}
			Do(t, c, "slow-link 1 2 200ms")
			Must(client.Revoke(Request(t), holder))
			if err := <-waiting; err != nil {
				t.Error(err)
			}
		})
	}
}

// TestWaitingContenderEnds checks that a call that waits for another client ends with its member, and with a reset.
func TestWaitingContenderEnds(t *testing.T) {
	c, _ := Start(t, Frozen)
	for _, line := range []string{"reset", "kill 2"} {
		Do(t, c, "lead 1")
		client := ConnectTo(t, c, 1)
		Put(t, client, "q/holder")
		waiting := contend(t, Dial(t, strings.Split(Do(t, c, "client a"), ",")[1]), "Lock", NewLease(t, client))
		vclock.Await(t.Context(), time.Minute, func() bool { return Count(t, client, "q/") == 2 })
		Do(t, c, "advance 1s")
		Do(t, c, line)
		if err := <-waiting; err == nil {
			t.Errorf("after %s, the contender has got the lock", line)
		}
		vclock.Await(t.Context(), time.Minute, func() bool {
			return c.Parts().Test.Changes.Listeners() == 0
		})
		before := *Status(t, c).Time
		Put(t, client, "k")
		if passed := Status(t, c).Time.Sub(before); passed > time.Second {
			t.Errorf("after %s, %v passed", line, passed)
		}
	}
}

// TestContenderGetsTime checks that a frozen clock runs for a call of Lock or Campaign that does not wait for another client.
func TestContenderGetsTime(t *testing.T) {
	for _, fault := range []string{"fail late 3s", "kill 1", "slow-link 1 2 200ms"} {
		for _, method := range []string{"Lock", "Campaign"} {
			t.Run(method+" after "+fault, func(t *testing.T) {
				c, _ := Start(t, Frozen)
				Do(t, c, "lead 1")
				client := ConnectTo(t, c, 2)
				lease := NewLease(t, client)
				Do(t, c, fault)
				// A request that was forwarded to the killed leader may time out.
				if err := <-contend(t, client, method, lease); err != nil && (fault != "kill 1" || !strings.Contains(err.Error(), "etcdserver: ")) {
					t.Error(err)
				}
			})
		}
	}
}

// TestLostRenewalsTakeNoTime checks that a frozen clock does not run for the renewals that the command "crash" discards.
func TestLostRenewalsTakeNoTime(t *testing.T) {
	c, client := Start(t, Frozen)
	lost, kept := NewLease(t, client), NewLease(t, client)
	Put(t, client, "lost", clientv3.WithLease(lost))
	Do(t, c, "crash owner=lost")
	before := *Status(t, c).Time
	stream := Must(etcdserverpb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(Request(t)))
	for range 5 {
		for _, lease := range []clientv3.LeaseID{lost, kept} {
			if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease)}); err != nil {
				t.Fatal(err)
			}
			Put(t, client, "k")
		}
		Must(stream.Recv())
	}
	if passed := Status(t, c).Time.Sub(before); passed >= 100*time.Millisecond {
		t.Errorf("%v passed", passed)
	}
}
