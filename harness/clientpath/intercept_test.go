package clientpath_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func TestFaultsOfRequests(t *testing.T) {
	c, other := Start(t, Frozen)
	client := Named(t, c, "a")
	for _, step := range []struct {
		fault   string
		want    string
		applied int64
	}{
		{"lost-answer", rpctypes.ErrTimeout.Error(), 1},
		{"unavailable", rpctypes.ErrNoLeader.Error(), 0},
		{"too-many-requests", "etcdserver: too many requests", 0},
		{"late 6m", rpctypes.ErrTimeout.Error(), 1}, // the client waits for five minutes
	} {
		Do(t, c, "fail "+step.fault+" prefix=k/ client=a only=writes")
		key := "k/" + step.fault
		Put(t, client, "another prefix")
		Put(t, other, "k/another client")
		Count(t, client, key)
		_, err := client.Put(Request(t), key, "")
		if err == nil || !strings.HasSuffix(err.Error(), step.want) || Count(t, other, key) != step.applied {
			t.Errorf("%s: %v, and %d keys", step.fault, err, Count(t, other, key))
		}
		Put(t, client, key)
	}
	HasLines(t, Do(t, c, "timeline"),
		`put k/lost-answer="" on m\d -> error: etcdserver: request timed out \[fault: lost-answer; it was applied\]$`)
	Refused(t, c, "fail hang client=b", "the clients are a")
	Refused(t, c, "fail hang member=4", "there is no member 4")
}

func TestLateAnswer(t *testing.T) {
	c, _ := Start(t, Frozen)
	Do(t, c, "fail late 3s member=2 count=2")
	before := *Status(t, c).Time
	for _, member := range []int{1, 2, 3, 2, 2} {
		Put(t, ConnectTo(t, c, member), "k")
	}
	if passed := Status(t, c).Time.Sub(before).Round(time.Second); passed != 6*time.Second {
		t.Errorf("%v passed for two answers that are 3 s late", passed)
	}
}

func TestHangingRequest(t *testing.T) {
	c, client := Start(t, Frozen)
	Put(t, client, "connects")
	Do(t, c, "fail hang share=1")
	before := *Status(t, c).Time
	unanswered(t, client)
	failed := make(chan error)
	go func() {
		_, err := client.Put(Request(t), "hangs", "")
		failed <- err
	}()
	vclock.Await(t.Context(), time.Minute, func() bool { return strings.Contains(Do(t, c, "timeline"), `put hangs="" -> no answer yet`) })
	if passed := Status(t, c).Time.Sub(before); passed > time.Millisecond {
		t.Errorf("%v passed for requests that hang", passed)
	}
	Do(t, c, "heal")
	if err := <-failed; !errors.Is(err, rpctypes.ErrTimeout) || Count(t, client, "hangs") != 0 {
		t.Errorf("after heal: %v", err)
	}
}

// TestShareOfRequests checks that the seed determines which requests fail. It uses the JSON gateway.
func TestShareOfRequests(t *testing.T) {
	outcomes := func(c *engine.Cluster) (out string) {
		Do(t, c, "reset")
		address, _, _ := strings.Cut(Do(t, c, "client a"), ",")
		Do(t, c, "fail unavailable share=0.25 client=a")
		for range 60 {
			response := Must(http.Post("http://"+address+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"aw=="}`)))
			Must(io.Copy(io.Discard, response.Body))
			response.Body.Close()
			out += fmt.Sprint(response.StatusCode, " ")
		}
		return out
	}
	c, _ := Start(t, func(s *engine.Settings) { s.Speed, s.Members, s.Seed = 0, 1, 1 })
	other, _ := Start(t, func(s *engine.Settings) { s.Speed, s.Members, s.Seed = 0, 1, 2 })
	first := outcomes(c)
	if n := strings.Count(first, "503"); n < 5 || n > 25 {
		t.Errorf("%d of 60 requests have failed", n)
	}
	if again, different := outcomes(c), outcomes(other); again != first || different == first {
		t.Errorf("seed 1: %s\nseed 1: %s\nseed 2: %s", first, again, different)
	}
}

func TestCompactedWatch(t *testing.T) {
	c, client := Start(t, Frozen)
	watch := func(key string) clientv3.WatchChan {
		responses := client.Watch(Request(t), key, clientv3.WithCreatedNotify())
		<-responses
		return responses
	}
	spared, open := watch("other"), watch("k/open")
	revision := Put(t, client, "k/open")
	if response := <-open; len(response.Events) != 1 {
		t.Fatalf("%+v", response)
	}
	Do(t, c, "fail compacted prefix=k/ count=2")
	for name, responses := range map[string]clientv3.WatchChan{"open": open, "later": watch("k/later")} {
		if response := <-responses; !errors.Is(response.Err(), rpctypes.ErrCompacted) || response.CompactRevision != revision {
			t.Errorf("the %s watcher has received %+v", name, response)
		}
	}
	for key, responses := range map[string]clientv3.WatchChan{"other": spared, "k/third": watch("k/third")} {
		Put(t, client, key)
		if response := <-responses; len(response.Events) != 1 {
			t.Errorf("the watcher of %s has received %+v", key, response)
		}
	}
}
