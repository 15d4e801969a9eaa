package cluster_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// lateCommits makes members commit their databases only after a second. A log becomes plain after such a commit. By default, this
// takes about as long as the questions to the members, so an answer that comes too early would often be right by chance.
var lateCommits = cluster.Configure(func(c *config.Config) { c.BackendBatchInterval = time.Second })

// A client requests a plain log. When the call returns, no member's log contains entries that etcd does not understand,
// and even a power failure does not bring them back. The log stays plain across restarts until a client cancels the
// request. The response names the members that did not answer.
func TestPlainLogSwitch(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, lateCommits)
		share := func() {
			var writing sync.WaitGroup
			for n := range 20 {
				writing.Go(func() {
					if _, err := c.Client().Put(ctx, fmt.Sprint("k", n), "v"); err != nil {
						t.Error(err)
					}
				})
			}
			writing.Wait()
		}
		set := func(m *cluster.Member, plain bool) *upkeeppb.SetPlainLogResponse {
			t.Helper()
			within, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			r, err := m.UpkeepClient().SetPlainLog(within, &upkeeppb.SetPlainLogRequest{Plain: plain})
			must(t, err)
			return r
		}
		pause := func() error {
			_, err := c.Follower().UpkeepClient().Pause(ctx, &upkeeppb.PauseRequest{})
			return err
		}
		share()
		must(t, pause()) // unlike the puts, this is certain to be an entry that etcd does not understand
		if r := set(c.Follower(), true); len(r.NotReady) != 0 || !r.Log.Plain {
			t.Errorf("with all members: %v", r)
		}
		for _, m := range c.Members() {
			m.Kill()
			for _, e := range entriesOf(t, m) {
				if !raftnode.IsPlain(e) {
					t.Errorf("%s has an entry that etcd does not understand at index %d", m.Name, e.GetIndex())
				}
			}
		}
		for _, m := range c.Members() {
			m.Launch()
		}
		for _, m := range c.Members() {
			m.WaitReady()
		}
		share()
		if err := pause(); err == nil || !strings.Contains(err.Error(), "maintenance plain-log off") {
			t.Errorf("an Upkeep command with a plain log: %v", err)
		}
		if r := set(c.Follower(), false); r.Log.Plain {
			t.Errorf("after the plain log was turned off: %v", r)
		}
		c.Wait("the event of the change", func() bool {
			return strings.Contains(c.EventLines(c.Events(0)), "log_plain: requested by a client\nlog_own: all members run Upkeep\n")
		})
		if err := pause(); err != nil {
			t.Error(err)
		}
		share()
		silent := c.Follower()
		silent.Stop()
		if r := set(c.Leader(), true); len(r.NotReady) != 1 || r.NotReady[0].Name != silent.Name || !r.Log.Plain {
			t.Errorf("with %s stopped: %v", silent.Name, r)
		}
	})
}

// After a downgrade is enabled, an older etcd can take over a data directory. The log then contains no entry that sets
// a version.
func TestDowngradeLeavesNoNewerVersion(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		plain := func() {
			t.Helper()
			r, err := c.Follower().UpkeepClient().SetPlainLog(ctx, &upkeeppb.SetPlainLogRequest{Plain: true})
			if err != nil || len(r.NotReady) > 0 {
				t.Fatalf("%v, %v", r, err)
			}
		}
		// Make the log plain before the downgrade, too. Otherwise, the second call of plain would have to drop the
		// start of the log. The entries that this test looks for would be dropped as well, so the test could never
		// fail.
		plain()
		if _, err := c.Client().Downgrade(ctx, clientv3.DowngradeEnable, "3.6"); err != nil {
			t.Fatal(err)
		}
		plain()
		for _, m := range c.Members() {
			m.Kill()
			for _, e := range entriesOf(t, m) {
				r := &pb.InternalRaftRequest{}
				if e.GetType() != raftpb.EntryNormal {
					continue
				}
				if err := r.UnmarshalVT(e.GetData()); err != nil || r.ClusterVersionSet != nil || r.DowngradeInfoSet != nil {
					t.Errorf("%s has %v, %v", m.Name, r, err)
				}
			}
		}
	})
}

// entriesOf returns the log entries that a stopped member loads when it starts again. etcd would load the same entries
// if it took over the directory.
func entriesOf(t *testing.T, m *cluster.Member) []*raftpb.Entry {
	t.Helper()
	log, err := wal.Load(vfs.OS{}, filepath.Join(m.DataDir(), "member", "wal"))
	must(t, err)
	return log.Entries
}
