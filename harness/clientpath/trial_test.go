package clientpath_test

import (
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// TestStoppedWorker has a client that renews two leases once, and then stops silently.
func TestStoppedWorker(t *testing.T) {
	t.Parallel()
	c, other := Start(t, frozenAlone)
	a := Named(t, c, "a keep=renewed")
	for key, ttl := range map[string]int64{"lock/a": 3, "other": 60} {
		lease := Must(a.Grant(Request(t), ttl)).ID
		Put(t, a, key, clientv3.WithLease(lease))
		Must(a.KeepAliveOnce(Request(t), lease))
	}
	if Do(t, c, "advance 2m"); Count(t, other, "lock/a") != 1 {
		t.Fatal("the cluster has not renewed the lease")
	}
	HasLines(t, Do(t, c, "timeline"), `has renewed .*lease \w+ \(lock/a\).* for a\.$`, `To test without them`)
	if Do(t, c, "advance key-gone lock"); Count(t, other, "other") != 1 {
		t.Error("the lease of another key has expired")
	}
	if Do(t, c, "reset"); strings.Contains(Do(t, c, "timeline"), "renewed") {
		t.Error("the next test sees the renewals")
	}
}

// TestKeyOfWorkingClientStays waits in vain for the end of a key, whose TTL is too long for real time.
//
// The test is not parallel. With the race detector, all tests share one processor, and a jump of a whole day would
// delay the other tests' clients for seconds.
func TestKeyOfWorkingClientStays(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	c, _ := Start(t, func(s *engine.Settings) { frozenAlone(s); s.LongestAdvance = 100 * time.Millisecond })
	keepAliveFor(t, Named(t, c, "a"), "svc", 3600)
	Refused(t, c, "advance key-gone svc", "(svc) for a.\nA client keeps such a lease")
	HasLines(t, Do(t, c, "timeline"), `slows the clock.*waits for the end of its key`, `time jumps, because`)
}
