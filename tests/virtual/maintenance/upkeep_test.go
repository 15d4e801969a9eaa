package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestUpkeep(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		virtual.Test(t, func(t *testing.T) { run(t, path, &upkeepCluster{t: t}) })
	})
}

// upkeepCluster is an Upkeep cluster in virtual time.
type upkeepCluster struct {
	t       *testing.T
	cluster *cluster.Cluster
	dirs    int
}

// etcdHeartbeat is etcd's default heartbeat interval. The shortest possible TTL of a lease depends on it.
const etcdHeartbeat = 100 * time.Millisecond

func (u *upkeepCluster) name() string { return "upkeep" }

func (u *upkeepCluster) start(s spec) {
	opts := []cluster.Option{cluster.Members(s.members), cluster.Heartbeat(cmp.Or(s.heartbeat, etcdHeartbeat)), cluster.Configure(func(c *config.Config) {
		c.QuotaBackendBytes = s.quota[c.Name]
	})}
	if s.retention > 0 {
		opts = append(opts, cluster.Retention(s.retention))
	}
	u.cluster = cluster.Start(u.t, opts...)
}

func (u *upkeepCluster) restore(file string, r restoreOptions) error {
	founder := cluster.Founders(1)[0]
	u.dirs++
	dir := filepath.Join(u.t.TempDir(), fmt.Sprint(u.dirs))
	_, err := snapshot.Restore(context.Background(), snapshot.RestoreOptions{
		SnapshotPath: file, Name: founder.Name, DataDir: dir,
		InitialCluster:           founder.Name + "=" + founder.PeerURLs[0],
		InitialAdvertisePeerURLs: founder.PeerURLs,
		ToRevision:               r.toRevision, BumpRevision: uint64(r.bump), MarkCompacted: r.markCompacted,
	})
	if err != nil {
		return err
	}
	for _, m := range u.cluster.Members() {
		if m.Running() {
			m.Stop()
		}
	}
	u.cluster = cluster.Start(u.t, cluster.DataDirs(dir), cluster.Heartbeat(etcdHeartbeat))
	return nil
}

func (u *upkeepCluster) member(name string) *cluster.Member {
	u.t.Helper()
	for _, m := range u.cluster.Members() {
		if m.Name == name {
			return m
		}
	}
	u.t.Fatalf("unknown member %q", name)
	return nil
}

func (u *upkeepCluster) client(member string) *clientv3.Client { return u.member(member).Client() }
func (u *upkeepCluster) clientURL(member string) string        { return u.member(member).ClientURL() }

func (u *upkeepCluster) peerURL(member string) string {
	var i int
	if _, err := fmt.Sscanf(member, "m%d", &i); err != nil {
		u.t.Fatalf("%q is not the name of a member", member)
	}
	return cluster.Founders(i + 1)[i].PeerURLs[0]
}

func (u *upkeepCluster) running() []string {
	var names []string
	for _, m := range u.cluster.Members() {
		if m.Running() {
			names = append(names, m.Name)
		}
	}
	return names
}

func (u *upkeepCluster) stop(member string)    { u.member(member).Stop() }
func (u *upkeepCluster) kill(member string)    { u.member(member).Kill() }
func (u *upkeepCluster) restart(member string) { u.member(member).Restart() }

func (u *upkeepCluster) prepare(member string) {
	if m := u.cluster.Prepare(); m.Name != member {
		u.t.Fatalf("the next member is named %s, not %s", m.Name, member)
	}
}

func (u *upkeepCluster) launch(member string) { u.member(member).Restart() }

func (u *upkeepCluster) gone(member string) { u.cluster.Forget(u.member(member)) }

func (u *upkeepCluster) pass(d time.Duration) error {
	time.Sleep(d)
	return nil
}

// An error in a script is reported with its line and the correct usage.
func TestMistakesInScripts(t *testing.T) {
	for line, want := range map[string]string{
		"compcat 3":           `unknown command "compcat"; the commands are: add, alarms,`,
		"put k":               `put: got 1 arguments, want 2; usage: put KEY VALUE [on=] [lease=] [times=]`,
		"put k v onn=m1":      `put: unexpected argument "onn=m1"`,
		"put k v on":          `put: unexpected argument "on"`,
		"get k count=3":       `get: unexpected argument "count=3"`,
		"put k v differs":     "put has no reason for the difference",
		"compact 3 more":      `compact: unexpected argument "more"`,
		"cluster upkeep-only": "cluster has no reason for the difference",
	} {
		s := &script{t: t}
		message := failureOf(func(tb testing.TB) {
			fields := strings.Fields(line)
			d := &datadriven.TestData{Pos: "testdata/file:7", Cmd: fields[0]}
			for _, f := range fields[1:] {
				key, value, ok := strings.Cut(f, "=")
				arg := datadriven.CmdArg{Key: key}
				if ok {
					arg.Vals = []string{value}
				}
				d.CmdArgs = append(d.CmdArgs, arg)
			}
			s.check(tb, d)
		})
		if !strings.HasPrefix(message, "testdata/file:7: ") || !strings.Contains(message, want) {
			t.Errorf("%q: the failure message is %q, want %q", line, message, want)
		}
	}
}

// failureRecorder is a test that records its failure message.
type failureRecorder struct {
	testing.TB
	message string
}

func (c *failureRecorder) Helper() {}
func (c *failureRecorder) Fatalf(format string, args ...any) {
	c.message = fmt.Sprintf(format, args...)
	panic(c)
}

func failureOf(do func(testing.TB)) string {
	c := &failureRecorder{}
	func() {
		defer func() { _ = recover() }()
		do(c)
	}()
	return c.message
}
