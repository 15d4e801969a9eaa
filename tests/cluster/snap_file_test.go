package cluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// etcd 3.5 and 3.6 start from the .snap file of the newest snapshot record, and take the members from it.
func TestPlainLogHasSnapFile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Configure(func(cfg *config.Config) { cfg.MaxLearners = 2 }))
		m, leader := c.Follower(), c.Leader()
		dir := filepath.Dir(m.DatabaseFile())
		var needs []string
		newest := func(step string) *snapfile.Snapshot {
			t.Helper()
			r, err := leader.UpkeepClient().SetPlainLog(t.Context(), &upkeeppb.SetPlainLogRequest{Plain: true})
			must(t, err)
			names, err := snapfile.List(vfs.OS{}, dir)
			if needs = r.EtcdNeeds; err != nil || len(names) == 0 || len(r.NotReady) > 0 {
				t.Fatalf("%s: %v; the files are %q, %v", step, r, names, err)
			}
			snap, err := snapfile.Read(vfs.OS{}, filepath.Join(dir, names[0]))
			must(t, err)
			return snap
		}
		time.Sleep(6 * time.Second) // until the members count as connected
		m.Stop()
		_, err := leader.UpkeepClient().Pause(t.Context(), &upkeeppb.PauseRequest{}) // an entry that etcd cannot read
		must(t, err)
		_, err = leader.Client().Downgrade(t.Context(), clientv3.DowngradeEnable, "3.6")
		must(t, err)
		time.Sleep(time.Second)
		missed := leader.Status().RaftIndex
		m.Restart()
		snap := newest("after a state transfer")
		if snap.Index < missed {
			t.Errorf("the newest file is at index %d, before the state transfer at %d", snap.Index, missed)
		}

		m.Stop()
		must(t, os.Remove(filepath.Join(dir, snapfile.Name(snap.Term, snap.Index))))
		m.Restart()
		if again := newest("after a start without the file"); again.Index < snap.Index {
			t.Errorf("the file at index %d is still missing", snap.Index)
		}

		c.AddMember(true)
		c.AddMember(true)
		if snap := newest("with new members"); len(snap.ConfState.Learners) != 2 || len(snap.Members) != 5 {
			t.Errorf("etcd would replay a membership change after %+v", snap)
		}
		if len(needs) != 2 || !strings.Contains(needs[0], "3.6") || !strings.Contains(needs[1], "--max-learners=2") {
			t.Errorf("etcd needs %q", needs)
		}
	})
}
