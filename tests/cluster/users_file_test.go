package cluster_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// withUsers is a cluster whose members have a copy each of --users-file.
type withUsers struct {
	*cluster.Cluster
	t   *testing.T
	dir string
}

const shopUsers = "{root: {password-file: root}, shop: {password-file: shop, write: [/shop/], read: [/prices/]}}"

func startWithUsers(t *testing.T) withUsers {
	c := withUsers{t: t, dir: t.TempDir()}
	for name, text := range map[string]string{"users": shopUsers, "root": "admin\n", "shop": "first"} {
		c.write(name, text, "m0", "m1", "m2")
	}
	c.Cluster = cluster.Start(t, cluster.Configure(func(cfg *config.Config) {
		cfg.UsersFile, cfg.BcryptCost = filepath.Join(c.dir, cfg.Name, "users"), 4
	}))
	return c
}

// write changes a file of some members, and gives them the time to notice.
func (c withUsers) write(name, text string, members ...string) {
	for _, m := range members {
		must(c.t, os.MkdirAll(filepath.Join(c.dir, m), 0o700))
		must(c.t, os.WriteFile(filepath.Join(c.dir, m, name), []byte(text), 0o600))
	}
	time.Sleep(5 * time.Second)
}

func (c withUsers) logIn(user, password string) (*clientv3.Client, error) {
	cfg := c.ClientConfig()
	cfg.Username, cfg.Password = user, password
	client, err := clientv3.New(cfg)
	if err == nil {
		c.t.Cleanup(func() { client.Close() })
	}
	return client, err
}

func (c withUsers) expect(user, password string, op clientv3.Op, want error) {
	c.t.Helper()
	client, err := c.logIn(user, password)
	if err == nil {
		_, err = client.Do(ctx, op)
	}
	if !errors.Is(err, want) {
		c.t.Errorf("%s:%s, key %s: %v, want %v", user, password, op.KeyBytes(), err, want)
	}
}

func TestUsersFile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		c.expect("", "", clientv3.OpPut("/shop/a", ""), rpctypes.ErrUserEmpty) // at the moment at which the members serve clients
		c.expect("shop", "first", clientv3.OpPut("/shop/a", ""), nil)
		c.expect("shop", "first", clientv3.OpGet("/prices/a"), nil)
		c.expect("shop", "first", clientv3.OpPut("/prices/a", ""), rpctypes.ErrPermissionDenied)
		c.expect("shop", "first", clientv3.OpGet("/shop0"), rpctypes.ErrPermissionDenied)

		root, err := c.logIn("root", "admin")
		must(t, err)
		_, err = root.UserAdd(ctx, "manual", "secret")
		must(t, err)
		before, err := root.AuthStatus(ctx)
		must(t, err)
		c.Member(1).Restart()
		if after, err := root.AuthStatus(ctx); err != nil || after.AuthRevision != before.AuthRevision {
			t.Errorf("a restart has changed the users from %v to %v, %v", before, after, err)
		}

		c.write("users", `{root: {password-file: root}, shop: {password-file: shop, write: [/prices/]}, all: {password-file: shop, read: [""]}}`, "m0", "m1", "m2")
		c.expect("shop", "first", clientv3.OpPut("/prices/a", ""), nil)
		c.expect("shop", "first", clientv3.OpGet("/shop/a"), rpctypes.ErrPermissionDenied)
		c.expect("all", "first", clientv3.OpGet("", clientv3.WithPrefix()), nil)

		c.write("users", "{root: {password-file: root}, shop: [", "m0", "m1", "m2")
		c.expect("shop", "first", clientv3.OpPut("/prices/a", ""), nil)

		c.write("users", "root: {password-file: root}", "m0", "m1", "m2")
		c.expect("shop", "first", clientv3.OpGet("/prices/a"), rpctypes.ErrAuthFailed)
		c.expect("manual", "secret", clientv3.OpGet("/prices/a"), rpctypes.ErrPermissionDenied)
	})
}

// The copies of a password change one after the other. A member with the old one must not bring it back, even if it leads.
func TestUsersFileChangesSlowly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		c.write("shop", "second", c.Follower().Name)
		for range 5 {
			c.expect("shop", "first", clientv3.OpGet("/shop/a"), rpctypes.ErrAuthFailed)
			c.expect("shop", "second", clientv3.OpGet("/shop/a"), nil)
			time.Sleep(700 * time.Millisecond)
		}
	})
}
