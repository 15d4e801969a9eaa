package cluster_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/crypto/bcrypt"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const onlyRoot = "root: {password-file: root}"

var getCart = clientv3.OpGet("/shop/cart")

func TestOldUsersFile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		unchanged := func() {
			t.Helper()
			c.expect("shop", "first", getCart, rpctypes.ErrAuthFailed)
			c.expect("root", "admin", getCart, rpctypes.ErrAuthFailed)
			c.expect("root", "third", getCart, nil)
		}
		away := c.Member(2)
		away.Stop()
		c.write("users", onlyRoot, "m0", "m1")
		c.write("root", "second", "m0", "m1")
		c.write("root", "third", "m0", "m1")
		away.Restart()
		unchanged()

		// Its files are updated one by one, and pass through a version that it has missed.
		for _, password := range []string{"second", "third"} {
			c.write("root", password, "m2")
			unchanged()
		}
		c.write("root", "admin", "m2")
		c.write("users", onlyRoot, "m2")
		unchanged()

		// A new machine starts from an old image.
		for name, text := range map[string]string{"users": shopUsers, "root": "admin", "shop": "first"} {
			c.write(name, text, "m3")
		}
		fresh := c.Prepare()
		root, err := c.logIn("root", "third")
		must(t, err)
		_, err = root.MemberAdd(ctx, []string{fresh.PeerURL()})
		must(t, err)
		fresh.Restart()
		unchanged()

		c.write("root", "third", "m2")
		c.write("root", "fourth", "m2")
		c.expect("root", "fourth", getCart, nil)
	})
}

func TestUsersFileIsChangedBack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		c.write("users", onlyRoot, "m0", "m1", "m2")
		c.write("root", "second", "m0", "m1", "m2")
		c.write("root", "admin", "m0")
		c.expect("root", "admin", getCart, nil)
		c.Member(1).Restart() // still has the password that was withdrawn
		c.expect("root", "admin", getCart, nil)

		c.Member(0).Stop()
		c.write("users", shopUsers, "m0")
		c.Member(0).Restart()
		c.expect("shop", "first", getCart, nil)

		// The list of m2 is the current one again, but its password is from before the user was deleted.
		c.write("shop", "second", "m0")
		c.Member(2).Stop()
		c.write("users", shopUsers, "m2")
		c.Member(2).Restart()
		c.expect("shop", "second", getCart, nil)
	})
}

func TestUsersHistoryIsLimited(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		for i := range 17 {
			c.write("root", fmt.Sprint(i), "m0")
		}
		root, err := c.logIn("root", "16")
		must(t, err)
		history, err := root.RoleGet(ctx, "users-file-history")
		must(t, err)
		if n := strings.Count(fmt.Sprint(history.Perm), "password of root"); n != 16 {
			t.Errorf("%d passwords of root, want 16", n)
		}
	})
}

// The flag is added to a running cluster. The member must not serve without passwords.
func TestFirstUsersFileHasATypo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := withUsers{Cluster: cluster.Start(t), t: t, dir: t.TempDir()}
		c.write("root", "admin", "m0")
		c.write("users", "root: {pasword-file: root}", "m0")
		m := c.Member(0)
		m.Stop()
		m.Reconfigure(func(cfg *config.Config) { cfg.UsersFile, cfg.BcryptCost = filepath.Join(c.dir, "m0", "users"), 4 })
		m.Run()
		c.Wait("the end of the member", func() bool { return m.Ended() != nil })
		if err := m.Ended(); !strings.Contains(err.Error(), `unknown field "pasword-file"`) {
			t.Errorf("the member has ended with %v", err)
		}

		c.write("users", onlyRoot, "m0")
		m.Stop()
		m.Run()
		m.AwaitReady()
		c.expect("", "", getCart, rpctypes.ErrUserEmpty)
	})
}

// forgetHistory removes the history and the marks. The next start of each member is then like its upgrade from 0.3.0.
func (c withUsers) forgetHistory(password string) {
	root, err := c.logIn("root", password)
	must(c.t, err)
	_, err = root.RoleDelete(ctx, "users-file-history")
	must(c.t, err)
	for i := range 3 {
		must(c.t, os.Remove(filepath.Join(c.Member(i).DataDir(), "member", "snap", "users-file.mark")))
	}
}

func TestUsersFileIsOlderThanTheHistory(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		virtual.Test(t, func(t *testing.T) {
			c := startWithUsers(t)
			unchanged := func() {
				t.Helper()
				c.expect("shop", "first", getCart, rpctypes.ErrAuthFailed)
				c.expect("root", "second", getCart, nil)
			}
			away := c.Member(2)
			away.Stop()
			c.write("users", onlyRoot, "m0", "m1")
			c.write("root", "second", "m0", "m1")
			c.forgetHistory("second")
			c.Member(0).Restart()
			c.Member(1).Restart()
			for range 2 {
				away.Restart()
				unchanged()
			}
			c.write("root", "second", "m2") // must not bring its list into effect
			unchanged()

			if stopped {
				away.Stop()
			}
			c.write("root", "reset", "m2")
			c.write("users", onlyRoot, "m2")
			if stopped {
				away.Restart()
			}
			c.expect("root", "reset", getCart, nil)
		})
	}
}

func TestUsersFileChangesDuringUpgrade(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {1, 2, 0}} {
		virtual.Test(t, func(t *testing.T) {
			c := startWithUsers(t)
			c.forgetHistory("admin")
			if order[0] != 0 {
				c.Member(0).Restart() // is upgraded before the change, and gets the new file last
			}
			for _, i := range order {
				m := c.Member(i)
				m.Stop()
				c.write("users", onlyRoot, m.Name)
				c.write("root", "second", m.Name)
				m.Restart()
			}
			c.expect("shop", "first", getCart, rpctypes.ErrAuthFailed)
			c.expect("root", "second", getCart, nil)
			c.write("root", "third", "m1")
			c.expect("root", "third", getCart, nil)
		})
	}
}

// The file has returned to its first list of users since the snapshot, and has a new password.
func TestRestoredClusterTakesItsUsersFile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		c.write("guest", "g", "m0", "m1", "m2")
		withGuest := strings.TrimSuffix(shopUsers, "}") + ", guest: {password-file: guest, read: [/shop/]}}"
		c.write("users", withGuest, "m0", "m1", "m2")
		c.expect("guest", "g", getCart, nil)
		for _, m := range c.Members() {
			m.Stop()
		}
		file := filepath.Join(t.TempDir(), "db")
		must(t, os.Rename(c.Member(0).DatabaseFile(), file))
		c.write("users", shopUsers, "m0", "m1", "m2")
		c.write("root", "second", "m0", "m1", "m2")
		for _, m := range c.Members() {
			m.Wipe()
			_, err := snapshot.Restore(ctx, snapshot.RestoreOptions{
				SnapshotPath: file, SkipHashCheck: true, Name: m.Name, DataDir: m.DataDir(),
				InitialCluster:           config.FormatInitialCluster(cluster.Founders(3)),
				InitialAdvertisePeerURLs: []string{m.PeerURL()},
			})
			must(t, err)
			m.Launch()
		}
		for _, m := range c.Members() {
			m.WaitReady()
		}
		c.expect("guest", "g", getCart, rpctypes.ErrAuthFailed)
		c.expect("root", "second", getCart, nil)
	})
}

func TestUsersFileDoesNotBringBackALeakedPassword(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		root, err := c.logIn("root", "admin")
		must(t, err)
		_, err = root.UserDelete(ctx, "shop")
		must(t, err)
		_, err = root.RoleDelete(ctx, "users-file:shop")
		must(t, err)
		_, err = root.UserChangePassword(ctx, "root", "fresh")
		must(t, err)
		unchanged := func() {
			t.Helper()
			c.expect("shop", "first", getCart, rpctypes.ErrAuthFailed)
			c.expect("root", "admin", getCart, rpctypes.ErrAuthFailed)
			c.expect("root", "fresh", getCart, nil)
		}
		withGuest := strings.TrimSuffix(shopUsers, "}") + ", guest: {password-file: guest, read: [/shop/]}}"
		c.write("guest", "g", "m0", "m1", "m2")
		c.write("users", withGuest, "m0", "m1", "m2")
		c.expect("guest", "g", getCart, nil)
		unchanged()
		c.Member(1).Restart()
		unchanged()

		root, err = c.logIn("root", "fresh")
		must(t, err)
		_, err = root.AuthDisable(ctx)
		must(t, err)
		c.Member(1).Restart()
		unchanged()

		c.write("shop", "second", "m0")
		c.write("root", "third", "m0")
		c.expect("shop", "second", getCart, nil)
		c.expect("root", "third", getCart, nil)
	})
}

func TestUsersFileAddsADeletedRoot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		root, err := c.logIn("root", "admin")
		must(t, err)
		_, err = root.AuthDisable(ctx)
		must(t, err)
		_, err = root.UserDelete(ctx, "root")
		must(t, err)
		c.Member(1).Restart()
		c.expect("", "", getCart, rpctypes.ErrUserEmpty)
		c.expect("root", "admin", getCart, nil)
	})
}

// A member has recorded a new password in the history, and has crashed before it could change the user.
func TestUsersFileCompletesARecordedPassword(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		root, err := c.logIn("root", "admin")
		must(t, err)
		hash, err := bcrypt.GenerateFromPassword([]byte("second"), bcrypt.MinCost)
		must(t, err)
		version := "0000000099 " + base64.StdEncoding.EncodeToString(hash) + " password of shop"
		read := clientv3.PermissionType(clientv3.PermRead)
		_, err = root.RoleGrantPermission(ctx, "users-file-history", version, "", read)
		must(t, err)
		c.write("shop", "second", "m1")
		c.expect("shop", "second", getCart, nil)
	})
}
