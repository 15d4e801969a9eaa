package boot_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/migration"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/recorded"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// ofEtcd34 unpacks data directories of etcd 3.4 that tests/e2e/interop/adoption has recorded.
func ofEtcd34(t *testing.T, name string) (dirs []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("testdata", "etcd-3.4", name+"-m*.tar.gz"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s: %q, %v", name, files, err)
	}
	for _, file := range files {
		dirs = append(dirs, recorded.Unpack(t, file))
	}
	return dirs
}

// hold checks that all members return the same data as etcd 3.4 did from the same directories.
func hold(t *testing.T, c *cluster.Cluster, name string) {
	t.Helper()
	want, err := os.ReadFile(filepath.Join("testdata", "etcd-3.4", name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members() {
		got, err := recorded.Describe(t.Context(), m.Client(), m.ClientURL())
		if err != nil || got != string(want) {
			t.Errorf("%s has\n%s\nwant\n%s\n%v", m.Name, got, want, err)
		}
	}
}

// Members start from data directories of etcd 3.4, and keep all data.
func TestStartFromEtcd34(t *testing.T) {
	for _, name := range []string{"plain", "snapshots", "killed", "three", "restored"} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.DataDirs(ofEtcd34(t, name)...))
				for range 2 { // the second start uses the converted directories
					hold(t, c, name)
					for _, m := range c.Members() {
						m.Kill()
					}
					for _, m := range c.Members() {
						m.Launch()
					}
					for _, m := range c.Members() {
						m.WaitReady()
					}
				}
			})
		})
	}
}

// A damaged database of etcd 3.4 is rebuilt from the log if the cluster has no other members.
func TestDamagedDatabaseOfEtcd34(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dirs := ofEtcd34(t, "snapshots")
		if err := os.Truncate(filepath.Join(dirs[0], "member", "snap", "db"), 5000); err != nil {
			t.Fatal(err)
		}
		c := cluster.Start(t, cluster.DataDirs(dirs...))
		hold(t, c, "snapshots")
		setAside(t, c.Member(0))
	})
}

// `upkeepctl migrate` converts directories of etcd 3.4 for later versions of etcd.
func TestMigrateFromEtcd34(t *testing.T) {
	dirs := ofEtcd34(t, "three")
	for _, dir := range dirs {
		if err := migration.Run(t.Context(), migration.Options{
			DataDir: dir, Version: "3.5.0", Logger: zap.NewNop(),
		}); err != nil {
			t.Fatal(err)
		}
		file, err := backend.OpenFile(t.Context(), filepath.Join(dir, "member", "snap", "db"))
		if err != nil {
			t.Fatal(err)
		}
		if index, term := file.Applied(); index == 0 || term == 0 {
			t.Errorf("applied up to index %d of term %d", index, term)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	virtual.Test(t, func(t *testing.T) { hold(t, cluster.Start(t, cluster.DataDirs(dirs...)), "three") })
}

// etcd 3.7 cannot read some entries of etcd 3.4 and 3.5. A migration must replace a log with such entries, even if nothing else in the directory
// has to change.
func TestMigrationReplacesOldEntries(t *testing.T) {
	dirs := ofEtcd34(t, "plain")
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.DataDirs(dirs...))
		c.Member(0).Stop()
	})
	cfg := config.Default()
	cfg.DataDir = dirs[0]
	if err := boot.NewDir(cfg).SetVersion("3.7.0"); err != nil {
		t.Fatal(err)
	}
	oldEntries := func() (n int) {
		log, err := wal.Load(vfs.OS{}, filepath.Join(dirs[0], "member", "wal"))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range log.Entries {
			if raftnode.Own(e) {
				t.Fatal("the log has to be replaced anyway")
			}
			if raftnode.ForV2Store(e) {
				n++
			}
		}
		return n
	}
	if oldEntries() == 0 {
		t.Fatal("etcd 3.4 has not written such entries")
	}
	if err := migration.Run(t.Context(), migration.Options{
		DataDir: dirs[0], Version: "3.7.0", Logger: zap.NewNop(),
	}); err != nil {
		t.Fatal(err)
	}
	if n := oldEntries(); n > 0 {
		t.Errorf("%d such entries remain", n)
	}
}

// The log of etcd 3.4 contains passwords in plain text. Its list of members shows a learner as a voter after the learner's URLs have changed.
func TestUsersAndLearnersOfEtcd34(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.DataDirs(ofEtcd34(t, "killed")...))
		client := c.Client()
		members, err := client.MemberList(t.Context())
		if err != nil || len(members.Members) != 2 || !isLearner(members.Members, "http://127.0.1.9:2380") {
			t.Errorf("members %v, %v", members, err)
		}
		if _, err := client.AlarmDisarm(t.Context(), &clientv3.AlarmMember{}); err != nil {
			t.Fatal(err)
		}
		if _, err := client.UserAdd(t.Context(), "root", "rootpw"); err != nil {
			t.Fatal(err)
		}
		if _, err := client.UserGrantRole(t.Context(), "root", "root"); err != nil {
			t.Fatal(err)
		}
		if _, err := client.AuthEnable(t.Context()); err != nil {
			t.Fatal(err)
		}
		for user, password := range map[string]string{"ann": "annpw", "late": "latepw"} {
			if _, err := client.Authenticate(t.Context(), user, password); err != nil {
				t.Errorf("%s cannot log in: %v", user, err)
			}
		}
	})
}

func isLearner(members []*pb.Member, peerURL string) bool {
	for _, m := range members {
		if m.PeerURLs[0] == peerURL {
			return m.IsLearner
		}
	}
	return false
}

// openEtcd34 opens a directory in the same steps as the server.
func openEtcd34(t *testing.T, dir string, dial func(ctx context.Context, address string) (net.Conn, error)) error {
	cfg := config.Default()
	cfg.Name, cfg.DataDir = "m0", dir
	cfg.Complete()
	b := boot.New(boot.Options{Config: cfg, Logger: zap.NewNop(), Version: "0.1.0", ClusterVersion: "3.7.0", Dial: dial})
	err := b.CheckDirectory()
	if err == nil {
		var o *boot.Opened
		if o, err = b.Open(t.Context()); err == nil {
			err = o.WAL.Close()
		}
	}
	return errors.Join(err, b.Close())
}

// A single member of a cluster of etcd 3.4 cannot be replaced while the others are running. The attempt does not change its directory.
func TestEtcd34MustBeStopped(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}`)
	}))
	defer other.Close()
	dir := ofEtcd34(t, "three")[0]
	database := filepath.Join(dir, "member", "snap", "db")
	before, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	err = openEtcd34(t, dir, func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", other.Listener.Addr().String())
	})
	if err == nil || !strings.Contains(err.Error(), "runs etcd 3.4.23") || !strings.Contains(err.Error(), "stop all of its members") {
		t.Errorf("beside a member of etcd 3.4: %v", err)
	}
	if after, err := os.ReadFile(database); err != nil || string(after) != string(before) {
		t.Errorf("the database was changed: %v", err)
	}
	nobody := func(context.Context, string) (net.Conn, error) { return nil, errors.New("nobody is there") }
	if err := openEtcd34(t, dir, nobody); err != nil {
		t.Errorf("after all others were stopped: %v", err)
	}
}

func TestV2KeysOfEtcd34AreRefused(t *testing.T) {
	err := openEtcd34(t, ofEtcd34(t, "v2keys")[0], nil)
	if err == nil || !strings.Contains(err.Error(), "keys of the v2 API") || !strings.Contains(err.Error(), "delete them with etcd") {
		t.Errorf("got %v", err)
	}
}
