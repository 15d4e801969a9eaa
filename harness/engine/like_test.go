package engine_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func TestDefragBlocksForAGivenTime(t *testing.T) {
	c, _ := Start(t, FrozenLikeEtcd)
	first, third := ConnectTo(t, c, 1), ConnectTo(t, c, 3)
	Put(t, first, "a")
	begin := Status(t, c).Time
	passed := func(want time.Duration) {
		t.Helper()
		if got := Status(t, c).Time.Sub(*begin); got < want || got > want+3*time.Second {
			t.Errorf("%v have passed, want %v", got, want)
		}
	}
	Do(t, c, "defrag 1 by=30s")
	Do(t, c, "defrag 2 by=1m")
	Put(t, third, "b")
	Do(t, c, "compact") // uses the member that is not blocked
	passed(0)
	if _, err := first.Put(Request(t), "c", ""); !errors.Is(err, rpctypes.ErrTimeout) || Count(t, third, "c") != 1 {
		t.Errorf("the put on a blocked member returned %v, want a timeout and a stored key", err)
	}
	passed(7 * time.Second)
	Count(t, first, "a")
	passed(30 * time.Second)
	Do(t, c, "advance until=idle")
	passed(time.Minute)

	// The next test does not inherit a defragmentation.
	Do(t, c, "defrag 3 by=1h")
	Do(t, c, "reset")
	begin = Status(t, c).Time
	Count(t, third, "a")
	passed(0)
}

func TestDefragLengthNeedsLikeEtcd(t *testing.T) {
	c, _ := Start(t, Frozen)
	_, err := Try(t, c, "defrag by=30s")
	if refusal, ok := errors.AsType[*verbs.Error](err); !ok || refusal.Code != http.StatusNotImplemented {
		t.Errorf("got %v, want the error with which tests are skipped", err)
	}
}

// The faults and the timeline see the calls as the clients do, and not as --like etcd has changed them.
func TestLikeEtcdIsBehindTheFaults(t *testing.T) {
	c, client := Start(t, FrozenLikeEtcd)
	rev := Put(t, client, "a")
	events := client.Watch(Request(t), "a", clientv3.WithRev(rev))
	if r := <-events; len(r.Events) != 1 {
		t.Fatalf("got %v, want the event from the history", r)
	}
	Do(t, c, "fail compacted")
	if r := <-events; !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("got %v, want the error for a compaction", r)
	}
	Do(t, c, "fail compacted")
	if r := <-client.Watch(Request(t), "a", clientv3.WithRev(rev)); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("got %v, want the error for a compaction instead of the history", r)
	}
	Do(t, c, "defrag leader by=1s")
	begin := *Status(t, c).Time
	Do(t, c, "expect a")
	if passed := Status(t, c).Time.Sub(begin); passed > time.Second/2 {
		t.Errorf("expect has waited %v for the leader", passed)
	}
	Do(t, c, "advance until=idle")
	Do(t, c, "defrag by=30s")
	_, _ = client.Put(Request(t), "b", "") // the timeline has the error
	if said := Do(t, c, "timeline"); !strings.Contains(said, "request timed out") {
		t.Errorf("the timeline lacks the timeout of the put:\n%s", said)
	}
}

// Old events and compactions take time on etcd. A client that waits for them must not hang while the clock is frozen.
func TestFrozenClockRunsForWaitingClients(t *testing.T) {
	c, _ := Start(t, FrozenLikeEtcd)
	client, ctx := ConnectTo(t, c, 1), Request(t)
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
