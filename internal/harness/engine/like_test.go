package engine

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

func frozenLikeEtcd(s *Settings) { s.Speed, s.LikeEtcd = 0, true }

func TestDefragBlocksForAGivenTime(t *testing.T) {
	c, _ := start(t, frozenLikeEtcd)
	first, third := connectTo(t, c, 1), connectTo(t, c, 3)
	put(t, first, "a")
	begin := status(t, c).Time
	passed := func(want time.Duration) {
		t.Helper()
		if got := status(t, c).Time.Sub(*begin); got < want || got > want+3*time.Second {
			t.Errorf("%v have passed, want %v", got, want)
		}
	}
	do(t, c, "defrag 1 by=30s")
	do(t, c, "defrag 2 by=1m")
	put(t, third, "b")
	do(t, c, "compact") // uses the member that is not blocked
	passed(0)
	if _, err := first.Put(request(t), "c", ""); !errors.Is(err, rpctypes.ErrTimeout) || count(t, third, "c") != 1 {
		t.Errorf("the put on a blocked member returned %v, want a timeout and a stored key", err)
	}
	passed(7 * time.Second)
	count(t, first, "a")
	passed(30 * time.Second)
	do(t, c, "advance until=idle")
	passed(time.Minute)

	// The next test does not inherit a defragmentation.
	do(t, c, "defrag 3 by=1h")
	do(t, c, "reset")
	begin = status(t, c).Time
	count(t, third, "a")
	passed(0)
}

func TestDefragLengthNeedsLikeEtcd(t *testing.T) {
	c, _ := start(t, frozen)
	_, err := try(t, c, "defrag by=30s")
	if refusal, ok := errors.AsType[*verbs.Error](err); !ok || refusal.Code != http.StatusNotImplemented {
		t.Errorf("got %v, want the error with which tests are skipped", err)
	}
}

// The faults and the timeline see the calls as the clients do, and not as --like etcd has changed them.
func TestLikeEtcdIsBehindTheFaults(t *testing.T) {
	c, client := start(t, frozenLikeEtcd)
	rev := put(t, client, "a")
	events := client.Watch(request(t), "a", clientv3.WithRev(rev))
	if r := <-events; len(r.Events) != 1 {
		t.Fatalf("got %v, want the event from the history", r)
	}
	do(t, c, "fail compacted")
	if r := <-events; !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("got %v, want the error for a compaction", r)
	}
	do(t, c, "fail compacted")
	if r := <-client.Watch(request(t), "a", clientv3.WithRev(rev)); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("got %v, want the error for a compaction instead of the history", r)
	}
	do(t, c, "defrag leader by=1s")
	begin := *status(t, c).Time
	do(t, c, "expect a")
	if passed := status(t, c).Time.Sub(begin); passed > time.Second/2 {
		t.Errorf("expect has waited %v for the leader", passed)
	}
	do(t, c, "advance until=idle")
	do(t, c, "defrag by=30s")
	_, _ = client.Put(request(t), "b", "") // the timeline has the error
	if said := do(t, c, "timeline"); !strings.Contains(said, "request timed out") {
		t.Errorf("the timeline lacks the timeout of the put:\n%s", said)
	}
}

// Old events and compactions take time on etcd. A client that waits for them must not hang while the clock is frozen.
func TestFrozenClockRunsForWaitingClients(t *testing.T) {
	c, _ := start(t, frozenLikeEtcd)
	client, ctx := connectTo(t, c, 1), request(t)
	var puts []clientv3.Op
	for i := range 100 {
		puts = append(puts, clientv3.OpPut(fmt.Sprint(i), strings.Repeat("v", 200)))
	}
	var revision int64
	for range 40 {
		response, err := client.Txn(ctx).Then(puts...).Commit()
		if err != nil {
			t.Fatal(err)
		}
		revision = response.Header.Revision
	}
	if r := <-client.Watch(ctx, "0", clientv3.WithRev(revision)); len(r.Events) != 1 {
		t.Fatalf("the watcher got %v", r)
	}
	_, err := client.Compact(ctx, revision)
	for ; err == nil; time.Sleep(10 * time.Millisecond) {
		var s *clientv3.StatusResponse
		if s, err = client.Status(ctx, client.Endpoints()[0]); err == nil && s.DbSizeInUse < s.DbSize/4 {
			return
		}
	}
	t.Errorf("the compaction has not freed the pages: %v", err)
}
