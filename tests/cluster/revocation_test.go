package cluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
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
		login, err := root.Authenticate(ctx, "shop", "first")
		must(t, err)
		conn, err := grpc.NewClient("passthrough:///"+c.Member(0).Host+":2379", // not etcd's Go client
			grpc.WithContextDialer(c.Network().Host("shop").Dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(t, err)
		defer conn.Close()
		withToken := metadata.AppendToOutgoingContext(t.Context(), "token", login.Token)
		stream, err := pb.NewWatchClient(conn).Watch(withToken)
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

		// The second watcher outlives the loss of the permission to write.
		c.write("users", "{root: {password-file: root}, shop: {password-file: shop, read: [/shop/]}}", "m0")
		cancelled(0)
		for _, key := range []string{"/prices/tea", "/shop/cart"} {
			_, err = root.Put(ctx, key, "1")
			must(t, err)
		}
		if r := next(); r.WatchId != 1 || len(r.Events) != 1 {
			t.Fatalf("%v, want an event for watcher 1", r)
		}
		c.write("shop", "second", "m0")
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

// etcd's Go client would drop the reason of a cancellation. It logs in again instead, and resumes what it still may.
func TestRevocationInGoClient(t *testing.T) {
	for reason, revoke := range map[string]func(withUsers){
		"authentication failed": func(c withUsers) { c.write("shop", "second", "m0") },
		"permission denied": func(c withUsers) {
			c.write("users", "{root: {password-file: root}, shop: {password-file: shop}}", "m0")
		},
	} {
		virtual.Test(t, func(t *testing.T) {
			c := startWithUsers(t)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			shop, err := c.logIn("shop", "first")
			must(t, err)
			responses := shop.Watch(ctx, "/shop/cart")
			revoke(c)
			if r := <-responses; r.Err() == nil || !strings.Contains(r.Err().Error(), reason) {
				t.Errorf("the watcher got %+v, want an error with %q", r, reason)
			}
		})
	}
}

func TestEnablingAuthenticationEndsAnonymousWatchers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := withUsers{t: t}
		c.Cluster = cluster.Start(t, cluster.Configure(func(cfg *config.Config) { cfg.BcryptCost = 4 }))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		anonymous, err := c.logIn("", "")
		must(t, err)
		root, err := c.logIn("root", "admin")
		must(t, err)
		ended, resumed := anonymous.Watch(ctx, "key"), root.Watch(ctx, "key")
		_, err = root.UserAdd(ctx, "root", "admin")
		must(t, err)
		_, err = root.UserGrantRole(ctx, "root", "root")
		must(t, err)
		_, err = root.AuthEnable(ctx)
		must(t, err)
		_, err = root.Put(ctx, "key", "secret")
		must(t, err)
		if r := <-ended; r.Err() == nil || !strings.Contains(r.Err().Error(), "user name is empty") {
			t.Errorf("the watcher without a user got %+v", r)
		}
		if r := <-resumed; len(r.Events) != 1 {
			t.Errorf("the watcher with a password got %+v", r)
		}
	})
}

// The Go client has all its watchers in one stream. It must resume a quiet one, despite a compaction.
func TestRevocationSparesOtherWatchersOfGoClient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		root, err := c.logIn("root", "admin")
		must(t, err)
		shop, err := c.logIn("shop", "first")
		must(t, err)
		lost, kept := shop.Watch(ctx, "/prices/tea"), shop.Watch(ctx, "/shop/cart")
		var last *clientv3.PutResponse
		for range 3 {
			last, err = root.Put(ctx, "other", "")
			must(t, err)
		}
		_, err = root.Compact(ctx, last.Header.Revision)
		must(t, err)
		c.write("users", "{root: {password-file: root}, shop: {password-file: shop, read: [/shop/]}}", "m0")
		for _, key := range []string{"/prices/tea", "/shop/cart"} {
			_, err = root.Put(ctx, key, "new")
			must(t, err)
		}
		if r := <-kept; !r.IsProgressNotify() {
			t.Errorf("the watcher with a permission got %v, %v, want its progress", r.Events, r.Err())
		}
		if r := <-kept; len(r.Events) != 1 {
			t.Errorf("the watcher with a permission got %v, %v", r.Events, r.Err())
		}
		if r := <-lost; len(r.Events) != 0 || r.Err() == nil || !strings.Contains(r.Err().Error(), "permission denied") {
			t.Errorf("the watcher without a permission got %v, %v", r.Events, r.Err())
		}
	})
}
