package history_test

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func TestCheckWithoutMajority(t *testing.T) {
	c, client := Start(t, Frozen)
	Put(t, client, "k")
	for _, line := range []string{"expect k", "kill leader", "check", "expect k", "kill leader"} {
		Do(t, c, line)
	}
	Refused(t, c, "check", "cannot be read: the cluster has no quorum")
	Do(t, c, "check") // nothing is expected
}

func TestUnusedFault(t *testing.T) {
	c, client := Start(t, Frozen)
	Do(t, c, "fail unavailable prefix=typo")
	Put(t, client, "k")
	Do(t, c, "heal")
	Refused(t, c, "check", `"fail unavailable prefix=typo", but no request has suffered it`)
	for _, line := range []string{"fail hang", "reset", "fail unavailable share=0.000001", "fail late 1s count=5"} {
		Do(t, c, line)
	}
	Put(t, client, "k")
	Refused(t, c, "check", "has spared all 1 that matched")
	Do(t, c, "fail late 1s share=1")
	for range 5 {
		Put(t, client, "k")
	}
	Do(t, c, "check")
}

func TestExpect(t *testing.T) {
	c, client := Start(t, Frozen)
	ctx := Request(t)
	never := clientv3.Compare(clientv3.Version("k"), "=", 0)
	for want, change := range map[string]func(clientv3.LeaseID){
		"": func(clientv3.LeaseID) {
			Put(t, client, "k") // the same value
			Must(client.Delete(ctx, "a", clientv3.WithRange("k")))
			Must(client.Txn(ctx).If(never).Then(clientv3.OpDelete("k")).Commit())
		},
		"has changed it to other": func(clientv3.LeaseID) { Must(client.Txn(ctx).If(never).Else(clientv3.OpPut("k", "other")).Commit()) },
		"has deleted it":          func(clientv3.LeaseID) { Must(client.Delete(ctx, "a", clientv3.WithFromKey())) },
		"has revoked its lease":   func(lease clientv3.LeaseID) { Must(client.Revoke(ctx, lease)) },
	} {
		lease := Must(client.Grant(ctx, 100)).ID
		Put(t, client, "k", clientv3.WithLease(lease))
		Do(t, c, "expect k")
		if change(lease); want != "" {
			Refused(t, c, "check", "the test expects k=value to stay, but client "+want)
		}
		Do(t, c, "check")
	}
}

// TestCheckAfterCleanup checks that only the holder may give up an expected key, and only after the last command.
func TestCheckAfterCleanup(t *testing.T) {
	c, other := Start(t, Frozen)
	a, ctx := Named(t, c, "a keep=granted"), Request(t)
	for want, change := range map[string]func(clientv3.LeaseID){
		"":                      func(lease clientv3.LeaseID) { Must(a.Delete(ctx, "k")); Must(a.Revoke(ctx, lease)) },
		"a has changed it":      func(clientv3.LeaseID) { Must(a.Put(ctx, "k", "other")) },
		"a has revoked":         func(lease clientv3.LeaseID) { Must(a.Revoke(ctx, lease)); Do(t, c, "advance 1s") },
		"client has deleted it": func(clientv3.LeaseID) { Must(other.Delete(ctx, "k")) },
	} {
		lease := NewLease(t, a)
		Put(t, a, "k", clientv3.WithLease(lease))
		Do(t, c, "expect k")
		if change(lease); want != "" {
			Refused(t, c, "check after-cleanup", want)
		}
		Do(t, c, "check after-cleanup")
	}
}
