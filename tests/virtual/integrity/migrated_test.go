package integrity

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/cluster/migration"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// withSchedule returns a cluster that has executed a task, and one of its members, which is stopped.
func withSchedule(t *testing.T) (*cluster.Cluster, *cluster.Member) {
	c := cluster.Start(t)
	m := c.Follower()
	m.Defrag()
	time.Sleep(2 * time.Second)
	m.Stop()
	return c, m
}

func migrate(t *testing.T, m *cluster.Member) {
	t.Helper()
	options := migration.Options{DataDir: m.DataDir(), Version: "3.7.0", Logger: zap.NewNop()}
	if err := migration.Run(t.Context(), options); err != nil {
		t.Fatal(err)
	}
}

// loseSchedule leaves the directory of a stopped member as `migrate` of 0.8.0 does.
func loseSchedule(t *testing.T, m *cluster.Member) {
	t.Helper()
	migrate(t, m)
	if err := backend.Edit(m.DatabaseFile(), nil, schema.Upkeep); err != nil {
		t.Fatal(err)
	}
}

// undoPut restores the revision before a put, and checks that all members agree with the result.
func undoPut(t *testing.T, c *cluster.Cluster, through *cluster.Member) error {
	t.Helper()
	rev := c.Put("config", "good")
	c.Put("config", "bad")
	_, failure := through.Server().RestoreOnline(t.Context(), restore.Options{ToRevision: rev})
	for _, m := range c.Members() {
		got, err := m.Client().Get(t.Context(), "config")
		if err != nil || (string(got.Kvs[0].Value) == "good") != (failure == nil) {
			t.Errorf("the restore has returned %v, and %s has %v, %v", failure, m.Name, got, err)
		}
	}
	return failure
}

func TestMigratedMemberKeepsTheSchedule(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m := withSchedule(t)
		migrate(t, m)
		m.Launch()
		if m.Maintenance().TaskSequence == 0 {
			t.Error("the migration has removed the schedule")
		}
		m.WaitReady()
		if err := undoPut(t, c, c.Leader()); err != nil {
			t.Error(err)
		}
	})
}

func TestLostScheduleIsRepaired(t *testing.T) {
	for name, step := range map[string]func(*testing.T, *cluster.Cluster, *cluster.Member){
		"restore at once": func(t *testing.T, c *cluster.Cluster, _ *cluster.Member) {
			if err := undoPut(t, c, c.Leader()); err != nil {
				t.Error(err)
			}
		},
		"restore through the member": func(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
			if err := undoPut(t, c, m); err != nil && !strings.Contains(err.Error(), "task") {
				t.Error(err)
			}
		},
		"it leads": func(_ *testing.T, c *cluster.Cluster, m *cluster.Member) { c.MoveLeader(m) },
		"rebuild": func(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
			id := m.Status().Header.MemberId
			run := c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_REBUILD, Members: []uint64{id}})
			if run.State != schedulepb.Run_SUCCEEDED {
				t.Error(run.Message)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c, m := withSchedule(t)
				sound := c.Leader()
				loseSchedule(t, m)
				m.Restart()
				step(t, c, m)
				c.Wait("equal schedules", func() bool { return proto.Equal(m.Maintenance(), sound.Maintenance()) })
				if err := undoPut(t, c, m); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A crash has kept an entry of a new term, and lost the hard state after it.
func TestMigrationContinuesInTheTermOfTheLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, m := withSchedule(t)
		dir := filepath.Join(m.DataDir(), "member", "wal")
		w, log, err := wal.Open(vfs.OS{}, dir, wal.Options{SegmentBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		term, index := log.HardState.GetTerm()+1, log.Snapshot.GetIndex()+uint64(len(log.Entries))+1
		kept := []*raftpb.Entry{{Term: &term, Index: &index}}
		if err := errors.Join(w.Append(nil, kept, nil), w.Close()); err != nil {
			t.Fatal(err)
		}
		migrate(t, m)
		if log, err = wal.Load(vfs.OS{}, dir); err != nil {
			t.Fatal(err)
		}
		if hs := log.HardState; hs.GetTerm() != term || hs.GetVote() != 0 {
			t.Errorf("the hard state is %v, want term %d and no vote", hs, term)
		}
	})
}
