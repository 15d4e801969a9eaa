package engine

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/harness/vclock"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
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

func newLease(t *testing.T, client *clientv3.Client) clientv3.LeaseID {
	return must(client.Grant(request(t), 60)).ID
}

// TestClockStandsWhileContenderWaits checks that a call that waits for another client neither uses the time of other calls, nor lacks time
// when its turn has come.
func TestClockStandsWhileContenderWaits(t *testing.T) {
	for _, method := range []string{"Lock", "Campaign"} {
		t.Run(method, func(t *testing.T) {
			c, _ := start(t, frozen)
			do(t, c, "lead 1")
			client := connectTo(t, c, 1)
			before, holder := *status(t, c).Time, newLease(t, client)
			if err := <-contend(t, client, method, holder); err != nil {
				t.Fatal(err)
			}
			waiting := contend(t, connectTo(t, c, 2), method, newLease(t, client))
			vclock.Await(t.Context(), time.Minute, func() bool { return count(t, client, "q/") != 1 })
			for range 20 {
				put(t, client, "k")
				must(client.Delete(request(t), "k"))
			}
			if passed := status(t, c).Time.Sub(before); passed > time.Second {
				t.Fatalf("%v passed while a contender waited", passed)
			}
			do(t, c, "slow-link 1 2 200ms")
			must(client.Revoke(request(t), holder))
			if err := <-waiting; err != nil {
				t.Error(err)
			}
		})
	}
}

// TestWaitingContenderEnds checks that a call that waits for another client ends with its member, and with a reset.
func TestWaitingContenderEnds(t *testing.T) {
	c, _ := start(t, frozen)
	for _, line := range []string{"reset", "kill 2"} {
		do(t, c, "lead 1")
		client := connectTo(t, c, 1)
		put(t, client, "q/holder")
		waiting := contend(t, dial(t, strings.Split(do(t, c, "client a"), ",")[1]), "Lock", newLease(t, client))
		vclock.Await(t.Context(), time.Minute, func() bool { return count(t, client, "q/") == 2 })
		do(t, c, "advance 1s")
		do(t, c, line)
		if err := <-waiting; err == nil {
			t.Errorf("after %s, the contender has got the lock", line)
		}
		vclock.Await(t.Context(), time.Minute, func() bool {
			return c.test.Changes.Listeners() == 0
		})
		before := *status(t, c).Time
		put(t, client, "k")
		if passed := status(t, c).Time.Sub(before); passed > time.Second {
			t.Errorf("after %s, %v passed", line, passed)
		}
	}
}

// TestContenderGetsTime checks that a frozen clock runs for a call of Lock or Campaign that does not wait for another client.
func TestContenderGetsTime(t *testing.T) {
	for _, fault := range []string{"fail late 3s", "kill 1", "slow-link 1 2 200ms"} {
		for _, method := range []string{"Lock", "Campaign"} {
			t.Run(method+" after "+fault, func(t *testing.T) {
				c, _ := start(t, frozen)
				do(t, c, "lead 1")
				client := connectTo(t, c, 2)
				lease := newLease(t, client)
				do(t, c, fault)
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
	c, client := start(t, frozen)
	lost, kept := newLease(t, client), newLease(t, client)
	put(t, client, "lost", clientv3.WithLease(lost))
	do(t, c, "crash owner=lost")
	before := *status(t, c).Time
	stream := must(etcdserverpb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(request(t)))
	for range 5 {
		for _, lease := range []clientv3.LeaseID{lost, kept} {
			if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease)}); err != nil {
				t.Fatal(err)
			}
			put(t, client, "k")
		}
		must(stream.Recv())
	}
	if passed := status(t, c).Time.Sub(before); passed >= 100*time.Millisecond {
		t.Errorf("%v passed", passed)
	}
}
