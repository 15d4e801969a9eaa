package cluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestLoweredPermission(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		root, err := c.logIn("root", "admin")
		must(t, err)
		grant := func(end string, kind clientv3.PermissionType) {
			_, err := root.RoleGrantPermission(ctx, "users-file:shop", "app", end, kind)
			must(t, err)
		}
		grant("", clientv3.PermissionType(clientv3.PermRead))
		grant("apq", clientv3.PermissionType(clientv3.PermReadWrite))
		c.expect("shop", "first", clientv3.OpPut("app/a", ""), nil)
		grant("apq", clientv3.PermissionType(clientv3.PermRead))
		c.expect("shop", "first", clientv3.OpPut("app/a", ""), rpctypes.ErrPermissionDenied)
		c.expect("shop", "first", clientv3.OpGet("app/a"), nil)
	})
}

func TestRevocationCancelsWatchers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		root, err := c.logIn("root", "admin")
		must(t, err)
		shop, err := c.logIn("shop", "first")
		must(t, err)
		stream, err := pb.NewWatchClient(shop.ActiveConnection()).Watch(t.Context())
		must(t, err)
		responses := make(chan *pb.WatchResponse, 10)
		go func() {
			for r, err := stream.Recv(); err == nil; r, err = stream.Recv() {
				responses <- r
			}
		}()
		next := func() *pb.WatchResponse {
			t.Helper()
			select {
			case r := <-responses:
				return r
			case <-time.After(time.Minute):
				t.Fatal("no response")
				return nil
			}
		}
		cancelled := func(id int64) {
			t.Helper()
			if r := next(); r.WatchId != id || !r.Canceled || !strings.Contains(r.CancelReason, "permission denied") {
				t.Fatalf("%v, want the cancellation of watcher %d", r, id)
			}
		}
		for _, key := range []string{"/prices/tea", "/shop/cart"} {
			must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}}))
			next()
		}

		// The second watcher outlives a new password and the loss of the permission to write.
		c.write("shop", "second", "m0")
		c.write("users", "{root: {password-file: root}, shop: {password-file: shop, read: [/shop/]}}", "m0")
		cancelled(0)
		for _, key := range []string{"/prices/tea", "/shop/cart"} {
			_, err = root.Put(ctx, key, "1")
			must(t, err)
		}
		if r := next(); r.WatchId != 1 || len(r.Events) != 1 {
			t.Fatalf("%v, want an event for watcher 1", r)
		}
		_, err = root.UserDelete(ctx, "shop")
		must(t, err)
		cancelled(1)
	})
}

func TestRevocationEndsElectionsAndLocks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
		defer cancel()
		root, err := c.logIn("root", "admin")
		must(t, err)
		shop, err := c.logIn("shop", "first")
		must(t, err)
		put := func(key string) {
			_, err := root.Put(ctx, key, "1")
			must(t, err)
		}
		put("/shop/led/1")
		elections, name := v3electionpb.NewElectionClient(shop.ActiveConnection()), []byte("/shop/led")
		led, err := elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: name})
		must(t, err)
		vacant, err := elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte("/shop/vacant")})
		must(t, err)
		_, err = led.Recv()
		must(t, err)
		waiters := make(chan error, 2)
		go func() {
			_, err := elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name})
			waiters <- err
		}()
		time.Sleep(time.Second)
		put("/shop/lock/1")
		go func() {
			_, err := v3lockpb.NewLockClient(shop.ActiveConnection()).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("/shop/lock")})
			waiters <- err
		}()

		c.write("users", "{root: {password-file: root}, shop: {password-file: shop, read: [/shop/]}}", "m0")
		put("/shop/led/1")
		_, err = led.Recv()
		must(t, err)

		c.write("users", "{root: {password-file: root}, shop: {password-file: shop}}", "m0")
		put("/shop/led/1")
		put("/shop/vacant/1")
		for _, observer := range []v3electionpb.Election_ObserveClient{led, vacant} {
			if r, err := observer.Recv(); err == nil || !strings.Contains(err.Error(), "observe closed early") {
				t.Errorf("an observer got %v, %v", r, err)
			}
		}
		for _, key := range []string{"/shop/led/1", "/shop/lock/1"} {
			_, err = root.Delete(ctx, key)
			must(t, err)
			if err := <-waiters; err == nil || !strings.Contains(err.Error(), "permission denied") {
				t.Errorf("the caller after %s got %v", key, err)
			}
		}
	})
}

// etcd's Go client drops the reason of a cancellation, as docs/security.md says.
func TestRevocationInGoClient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		shop, err := c.logIn("shop", "first")
		must(t, err)
		responses := shop.Watch(ctx, "/shop/cart")
		c.write("users", "{root: {password-file: root}, shop: {password-file: shop}}", "m0")
		if r, open := <-responses; open {
			t.Errorf("%+v, want a closed channel", r)
		}
		if r := <-shop.Watch(ctx, "/shop/cart"); r.Err() == nil || !strings.Contains(r.Err().Error(), "permission denied") {
			t.Errorf("the next watcher got %v", r.Err())
		}
	})
}
