package engine

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

func TestCheckReadsTheStore(t *testing.T) {
	c, process, client := drive(t)
	past := connect(t, process)
	for want, change := range map[string]clientv3.Op{
		"has changed it to other": clientv3.OpPut("k", "other"), "has removed it": clientv3.OpDelete("k"),
	} {
		put(t, client, "k")
		do(t, c, "expect k")
		must(past.Do(request(t), change))
		refused(t, c, "check", want)
	}
}

func TestCheckWithoutMajority(t *testing.T) {
	c, client := start(t, frozen)
	put(t, client, "k")
	for _, line := range []string{"expect k", "kill leader", "check", "expect k", "kill leader"} {
		do(t, c, line)
	}
	refused(t, c, "check", "cannot be read: a majority of the members is missing")
	do(t, c, "check") // nothing is expected
}

func TestUnusedFault(t *testing.T) {
	c, client := start(t, frozen)
	do(t, c, "fail unavailable prefix=typo")
	put(t, client, "k")
	do(t, c, "heal")
	refused(t, c, "check", `"fail unavailable prefix=typo", but no request has suffered it`)
	for _, line := range []string{"fail hang", "reset", "fail unavailable share=0.000001", "fail late 1s count=5"} {
		do(t, c, line)
	}
	put(t, client, "k")
	refused(t, c, "check", "has spared all 1 that matched")
	do(t, c, "fail late 1s share=1")
	for range 5 {
		put(t, client, "k")
	}
	do(t, c, "check")
}

func TestKeyGoneOfALock(t *testing.T) {
	c, client := start(t, frozen)
	for key, ttl := range []int64{20, 3600} {
		put(t, client, fmt.Sprint("lock/", key), clientv3.WithLease(must(client.Grant(request(t), ttl)).ID))
	}
	if do(t, c, "advance key-gone lock"); count(t, client, "lock/") != 1 {
		t.Error("the command has not waited for exactly the first holder")
	}
	put(t, client, "jobs/1")
	do(t, c, "advance key-gone jobs") // this is no lock
}

// With processes, a key that stays fails the test. Only a lease that is too long to wait for skips it.
func TestKeyNeverGoes(t *testing.T) {
	c, _, client := drive(t)
	c.settings.LongestAdvance = time.Millisecond
	put(t, client, "stays")
	put(t, client, "leased", clientv3.WithLease(must(client.Grant(request(t), 3600)).ID))
	for key, want := range map[string]int{"stays": http.StatusConflict, "leased": http.StatusNotImplemented} {
		_, err := try(t, c, "advance key-gone "+key)
		if refusal, ok := errors.AsType[*verbs.Error](err); !ok || refusal.Code != want {
			t.Errorf("%s: %#v, want status %d", key, err, want)
		}
	}
}
